-- The OpenAPI and AsyncAPI documents. They are json, which keeps the order of members. They name no URL or credential.

-- Returns a type's name in a document, where keys may have few characters. A digest keeps odd names apart.
create or replace function rowbell.document_key(type text) returns text
language sql stable
return case when type collate "C" ~ '^[A-Za-z0-9][A-Za-z0-9._-]*$' then type
            else '_' || regexp_replace(type collate "C", '[^A-Za-z0-9._-]', '_', 'g')
                 || '-' || left(encode(sha256(convert_to(type, 'UTF8')), 'hex'), 12) end;

-- Returns a reference to a part of the document.
create or replace function rowbell.document_link(section text, name text) returns json
language sql stable
return json_build_object('$ref', '#/' || section || '/' || name);

-- Returns the schemas of the types, followed by that of a batch of them. No type can have the key _batch.
create or replace function rowbell.document_batch_schemas(schemas json, batch_size jsonb) returns json
language sql stable
return (select json_object_agg(s.key, s.value)
          from (select t.key, t.value from json_each(schemas) t
                union all
                select '_batch', json_build_object(
                         'type', 'array', 'minItems', 1, 'maxItems', batch_size, 'items',
                         json_build_object('anyOf', json_agg(rowbell.document_link('components/schemas', key))))
                  from json_object_keys(schemas) as key) s);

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
      array(select rowbell.document_link('components/parameters', h.name) from rowbell.contract_headers(target) h),
      'requestBody', json_build_object('required', true, 'content', json_build_object(
        (select case when (target).settings ? 'batch_size' then f.batch_type else f.content_type end
           from rowbell.format_of((target).settings) f),
        json_build_object('schema', rowbell.document_link('components/schemas', m.key)))),
      'responses', '{"2XX": {"description": "The event is delivered."}}'::json)))
    from json_each(messages) m),
  'components', json_build_object(
    'securitySchemes', json_build_object(
      'signature', json_build_object('type', 'apiKey', 'in', 'header', 'name', rowbell.signature_header(target))),
    'parameters', (select json_object_agg(h.name, json_build_object(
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
  form  constant record := rowbell.format_of(target.settings);
  topic constant text := case target.kind when 'broker' then coalesce(target.settings ->> 'topic', form.topic) end;
begin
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

-- PUBLIC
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
  select json_object_agg(key, json_build_object('type', t.type, 'description', t.description)),
         json_object_agg(key, rowbell.schema_moved(coalesce(rowbell.body_schema(target, t.type, t.is_row, data), data),
                                                   '/components/schemas/' || key))
    into messages, schemas
    from rowbell.contract_schemas(caller, target, types) t, rowbell.document_key(t.type) as key,
         jsonb_set_lax(t.schema, '{examples}', nullif(jsonb_build_array(t.example), '[null]'), true, 'return_target')
           as data
   where t.webhook or target.id is not null;
  perform rowbell.refuse('rowbell.document_types', case
    when (standard in ('openapi', 'asyncapi')) is not true then 'the standard must be openapi or asyncapi'
    when standard = 'openapi' and target.kind <> 'webhook'
      then format('OpenAPI describes webhooks, and %s is a %s: use asyncapi', subscription, target.kind)
    when messages is null then 'no event type matches that may be sent: see rowbell type list' end);
  if target.settings ? 'batch_size' then
    messages := '{"_batch": {"type": "batch", "description": "One or more events. The answer applies to all."}}';
    schemas := rowbell.document_batch_schemas(schemas, target.settings -> 'batch_size');
  end if;
  info := json_build_object('title', concat_ws(' of ', 'Events', subscription),
                            'version', left(encode(sha256(convert_to(schemas::text, 'UTF8')), 'hex'), 12));
  return case standard when 'openapi' then rowbell.openapi_document(target, info, messages, schemas)
                       else rowbell.asyncapi_document(target, info, messages, schemas) end;
end $$;
