-- The OpenAPI and AsyncAPI documents. They are json, which keeps the order of members. They name no URL or credential.

-- Returns a type's or header's name in a document, where keys may have few characters. A digest keeps odd names apart.
create or replace function rowbell.document_key(type text) returns text
language sql stable
return case when type collate "C" ~ '^[A-Za-z0-9][A-Za-z0-9._-]*$' then type
            else '_' || regexp_replace(type collate "C", '[^A-Za-z0-9._-]', '_', 'g')
                 || '-' || left(encode(sha256(convert_to(type, 'UTF8')), 'hex'), 12) end;

-- Returns a reference to a part of the document.
create or replace function rowbell.document_link(section text, name text) returns json
language sql stable
return json_build_object('$ref', '#/' || section || '/' || name);

-- Returns the components for a body's schema: itself under `key`, and each of its definitions as key.NAME, because
-- generators take inner definitions for members. If a type has that name, the definition gets a _ before it.
create or replace function rowbell.document_schemas(standard text, key text, body jsonb)
returns table (name text, schema jsonb)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  names constant jsonb := (
    select jsonb_object_agg(d, case when exists (select from rowbell.event_types t where t.type = key || '.' || d)
                                    then '_' else '' end || key || '.' || d)
      from jsonb_object_keys(body -> '$defs') as d);
begin
  if names is not null then
    body := rowbell.schema_relinked(body, (
      select jsonb_object_agg('#/$defs/' || n.key, '#/components/schemas/' || n.value) from jsonb_each_text(names) n));
  end if;
  if standard = 'asyncapi' then
    body := rowbell.schema_draft_7(body);
  end if;
  return query select key, body - '$defs' union all select names ->> d.key, d.value from jsonb_each(body -> '$defs') d;
end $$;

-- Returns the schema of a batch of these messages.
create or replace function rowbell.document_batch_schema(messages json, batch_size jsonb) returns json
language sql stable
return (select json_build_object(
                 'type', 'array', 'minItems', 1, 'maxItems', batch_size, 'items',
                 json_build_object('anyOf', json_agg(rowbell.document_link('components/schemas', key))))
          from json_object_keys(messages) as key);

-- Returns the OpenAPI document. `messages` has the type and description, and `schemas` the body, for each key.
create or replace function rowbell.openapi_document(
  target rowbell.subscriptions, info json, messages json, schemas json)
returns json
language sql stable
return json_build_object(
  'openapi', '3.1.0',
  'info', info,
  'servers', '[{"url": "/", "description": "The receiver"}]'::json,
  'security', '[{"signature": []}]'::json,
  'webhooks', (select json_object_agg(m.key, json_build_object('post', json_build_object(
      'operationId', m.key, 'summary', m.value -> 'type', 'description', m.value -> 'description',
      'parameters',
      array(select rowbell.document_link('components/parameters', rowbell.document_key(h.name))
              from rowbell.contract_headers(target) h),
      'requestBody', json_build_object('required', true, 'content', json_build_object(
        (select case when (target).settings ? 'batch_size' then f.batch_type else f.content_type end
           from rowbell.format_of((target).settings) f),
        json_build_object('schema', rowbell.document_link('components/schemas', m.key)))),
      'responses', '{"2XX": {"description": "The event is delivered."}}'::json)))
    from json_each(messages) m),
  'components', json_build_object(
    'securitySchemes', json_build_object(
      'signature', json_build_object('type', 'apiKey', 'in', 'header', 'name', rowbell.signature_header(target))),
    'parameters', (select json_object_agg(rowbell.document_key(h.name), json_build_object(
        'name', h.name, 'in', 'header', 'required', h.required, 'description', h.description,
        'schema', '{"type": "string"}'::json))
      from rowbell.contract_headers(target) h),
    'schemas', schemas));

-- Returns the AsyncAPI document, for the same arguments. Its one channel has a broker's topic as its address.
create or replace function rowbell.asyncapi_document(
  target rowbell.subscriptions, info json, messages json, schemas json)
returns json
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  form   constant record := rowbell.format_of(target.settings);
  broker constant text := rowbell.option_kind(target.kind, target.settings ->> 'url');
  topic  text := case target.kind when 'broker' then coalesce(target.settings ->> 'topic', form.topic) end;
begin
  if broker = 'sqs' then
    topic := rowbell.sqs_queue(target.settings ->> 'url', topic);
  end if;
  return json_build_object(
    'asyncapi', '3.0.0',
    'info', info,
    'defaultContentType', case when target.settings ? 'batch_size' then form.batch_type else form.content_type end,
    'channels', json_build_object('events', json_strip_nulls(json_build_object(
      'address', topic,
      'parameters', (select jsonb_object_agg(name[1], jsonb_build_object('description', 'The event''s ' || name[1]))
                       from regexp_matches(topic, '[{]([a-z]+)[}]', 'g') as name),
      'messages', (select json_object_agg(m.key, json_build_object(
          'name', m.value -> 'type', 'description', m.value -> 'description',
          'traits', array[rowbell.document_link('components/messageTraits', 'headers')],
          'bindings', case when target.settings ? 'key' and broker = 'kafka'
                           then json_build_object('kafka', json_build_object('key', json_build_object(
                             'type', 'string', 'description', rowbell.key_description(target.settings)))) end,
          'payload', rowbell.document_link('components/schemas', m.key)))
        from json_each(messages) m)))),
    'operations', json_build_object(
      'sendEvents', json_build_object('action', 'send', 'channel', rowbell.document_link('channels', 'events'))),
    'components', json_build_object(
      'messageTraits', json_build_object('headers', json_build_object('headers', (
        select rowbell.schema_object(coalesce(jsonb_object_agg(h.name, schema) filter (where h.required), '{}'),
                                     coalesce(jsonb_object_agg(h.name, schema), '{}'))
          from rowbell.contract_headers(target) h,
               jsonb_build_object('type', 'string', 'description', h.description) as schema))),
      'schemas', schemas));
end $$;

-- PUBLIC for record, publish, subscribe, operator.
-- Returns an OpenAPI 3.1 or AsyncAPI 3 document of what a subscription gets, or else of the types that webhooks may
-- get. standard: openapi or asyncapi. Its version is a digest of its schemas.
create or replace function rowbell.document_types(
  standard text, subscription text default null, types text[] default null,
  ticket text default rowbell.caller_ticket())
returns json
language plpgsql security definer set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  caller   constant name := rowbell.caller_of(ticket);
  target   constant rowbell.subscriptions := rowbell.contract_target(caller, subscription);
  messages json;
  schemas  json;
  info     json;
begin
  with types as materialized (
    select key, t.type, t.description,
           rowbell.body_schema(rowbell.body_target(caller, target, t.type), t.type, t.is_row, data) as body
      from rowbell.contract_messages(caller, target, types) t, rowbell.document_key(t.type) as key,
           jsonb_set_lax(t.schema, '{examples}', nullif(jsonb_build_array(t.example), '[null]'), true, 'return_target')
             as data
     where t.webhook or target.id is not null)
  select (select json_object_agg(t.key, json_build_object('type', t.type, 'description', t.description)) from types t),
         (select json_object_agg(s.name, s.schema) from types t, rowbell.document_schemas(standard, t.key, t.body) s)
    into messages, schemas;
  perform rowbell.refuse('rowbell.document_types', case
    when (standard in ('openapi', 'asyncapi')) is not true then 'the standard must be openapi or asyncapi'
    when standard = 'openapi' and target.kind <> 'webhook'
      then format('OpenAPI describes webhooks, and %s is a %s: use asyncapi', subscription, target.kind)
    when messages is null then 'no event type matches that may be sent: see rowbell type list' end);
  if target.settings ? 'batch_size' then
    schemas := (select json_object_agg(s.key, s.value) from (   -- no type can have the key _batch
      select * from json_each(schemas)
      union all
      select '_batch', rowbell.document_batch_schema(messages, target.settings -> 'batch_size')) s);
    messages := '{"_batch": {"type": "batch", "description": "One or more events. The answer applies to all."}}';
  end if;
  info := json_build_object('title', concat_ws(' of ', 'Events', subscription),
                            'version', left(encode(sha256(convert_to(schemas::text, 'UTF8')), 'hex'), 12));
  return case standard when 'openapi' then rowbell.openapi_document(target, info, messages, schemas)
                       else rowbell.asyncapi_document(target, info, messages, schemas) end;
end $$;
