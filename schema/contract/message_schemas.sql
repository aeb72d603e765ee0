-- The schemas of bodies and headers. They describe what common/webhook, common/broker/broker_message.c and
-- values/formats.sql write.

-- Returns the schema of each member of rowbell.format_body, for one form of a row event's data.
create or replace function rowbell.format_members(format text, data jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  members   constant jsonb := data -> 'properties';
  moved     constant text[] :=
    '{table,op,old,new}'::text[] || case format when 'hasura' then '{context,traceparent}'::text[] end;
  ours      constant jsonb :=
    data || jsonb_build_object('properties', members - moved, 'required', (data -> 'required') - moved);
  operation constant jsonb := rowbell.schema_constant(rowbell.format_operation(format, members #>> '{op,const}'));
  old_row   constant jsonb := coalesce(members -> 'old', '{"type": "null"}');
  new_row   constant jsonb := coalesce(members -> 'new', '{"type": "null"}');
  any_map   constant jsonb := '{"type": ["object", "null"], "additionalProperties": true}'::jsonb;
  place     constant jsonb := '{"schema": {"type": ["string", "null"]}}'::jsonb;
begin
  if format = 'supabase' then
    return place || jsonb_build_object(
      'type', operation, 'table', members -> 'table', 'record', new_row, 'old_record', old_row, 'rowbell', ours);
  end if;
  return '{"id": {"type": "string", "format": "uuid"}, "created_at": {"type": "string", "format": "date-time"}}'
    || jsonb_build_object(
      'trigger', rowbell.schema_object('{"name": {"type": "string"}}'),
      'table', rowbell.schema_object(place || jsonb_build_object('name', members -> 'table')),
      'event', rowbell.schema_object(
        jsonb_build_object('session_variables', any_map, 'trace_context', any_map, 'op', operation,
                           'data', rowbell.schema_object(jsonb_build_object('old', old_row, 'new', new_row)))),
      'delivery_info',
      rowbell.schema_object('{"current_retry": {"type": "integer"}, "max_retries": {"type": "integer"}}'),
      'rowbell', ours);
end $$;

-- Returns the schema of the body that the subscription's format makes of data of this schema.
create or replace function rowbell.envelope_schema(target rowbell.subscriptions, type text, is_row boolean, data jsonb)
returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  form   constant record := rowbell.format_of(target.settings);
  mark   constant jsonb := rowbell.test_members();
  tenant constant jsonb := '{"type": ["string", "null"], "description": "The tenant, or * for all."}'::jsonb;
  scope  constant jsonb :=
    case when target.settings -> 'scope_in_body' = 'true' then jsonb_build_object('scope', tenant) else '{}' end;
begin
  if target.kind = 'worker' or form.is_bare and scope = '{}' then
    return data;
  elsif is_row and rowbell.format_needs_values(target.settings) then
    return rowbell.schema_union(variadic array(
      select rowbell.schema_object(rowbell.format_members(form.name, choice) || scope, mark)
        from jsonb_array_elements(coalesce(data -> 'anyOf', jsonb_build_array(data))) as choice));
  end if;
  return (
    select rowbell.schema_object(
             jsonb_object_agg(m.name, schema) filter (where m.fact <> '$test' and not (form.omits_empty and may_lack))
             || case when form.omits_empty then '{}' else scope end,
             jsonb_object_agg(m.name, schema) || scope)
      from json_each_text(form.envelope) as m (name, fact),
           lateral (select m.fact in ('$subject', '$traceparent')) as l (may_lack),
           lateral (select case
             when m.fact = '$id' then '{"type": "string", "format": "uuid"}'
             when m.fact = '$type' then rowbell.schema_constant(type)
             when m.fact = '$time' then '{"type": "string", "format": "date-time"}'
             when m.fact = '$test' then mark -> 'test'
             when m.fact = '$data' then data
             when m.fact = '$scope' then tenant
             when may_lack and not form.omits_empty then '{"type": ["string", "null"]}'
             when m.fact ^@ '$' then '{"type": "string"}'
             else rowbell.schema_constant(m.fact) end) as s (schema));
end $$;

-- Returns the schema of the whole body for data of this schema. A worker gets only the data. The schema is flat
-- (schema_flat). `type`, `is_row` and `data` are those of contract_schemas, and `target` need not be stored.
create or replace function rowbell.body_schema(target rowbell.subscriptions, type text, is_row boolean, data jsonb)
returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  flat     constant jsonb := case when is_row then data else rowbell.schema_flat(data) end;
  template constant text := rowbell.template_of(target, type);
begin
  if type = 'rowbell.backfill.read' and target.settings ? 'bodies' then   -- each table can have another template
    return rowbell.schema_choices(array(
      select coalesce(rowbell.template_schema(type, is_row, t.data, t.template),
                      rowbell.envelope_schema(target, type, is_row, t.data))
        from (select rowbell.template_of(target, type, choice #>> '{properties,table,const}'),
                     rowbell.schema_union(variadic array_agg(choice))
                from jsonb_array_elements(coalesce(flat -> 'anyOf', jsonb_build_array(flat))) as choice
               group by 1) as t (template, data)));
  end if;
  return coalesce(
    rowbell.template_schema(type, is_row, flat, template),
    rowbell.schema_with_definitions(rowbell.envelope_schema(target, type, is_row, flat - '$defs'), flat));
end $$;

-- Returns contract_schemas with the type rowbell.test, which webhooks and brokers get without subscribing to it.
create or replace function rowbell.contract_messages(caller name, target rowbell.subscriptions, patterns text[])
returns table (type text, kind text, description text, webhook boolean, is_row boolean, schema jsonb, example jsonb)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return query
    with types as (select * from rowbell.contract_schemas(caller, target, patterns))
    select * from (
      select * from types
      union all
      select 'rowbell.test', 'test', 'A test of the connection. Accept it, and do not act on it.', true, false,
             own, rowbell.schema_example(own)
        from rowbell.own_type_schema('rowbell.test') as own
       where case when target.id is null then exists (select from types t where t.webhook)
                  else target.kind <> 'worker' end
         and (patterns is null
              or exists (select from unnest(patterns) p where rowbell.type_matches(p, 'rowbell.test')))) as m
     order by m.type collate "C";
end $$;

-- Returns the name of the header with a webhook's signature.
create or replace function rowbell.signature_header(target rowbell.subscriptions) returns text
language sql stable
return coalesce((target).settings ->> 'signature_header',
                case (target).settings ->> 'signature' when 'body' then 'x-hub-signature-256' end, 'webhook-signature');

-- Returns what a receiver must know to verify a signature, in the terms of common/webhook/webhook_signature.c.
-- A sealed secret does not show its kind, so the standard signature names both.
create or replace function rowbell.signature_description(settings jsonb) returns text
language sql stable
return (select case when style = 'standard'
          then 'Signatures of Standard Webhooks, separated by spaces: v1 is an HMAC-SHA256, and v1a is Ed25519.'
          when style = 'secret'
          then concat(settings ->> 'signature_prefix', '{secret}, the secret itself. Compare it in constant time.')
          else format('%s%s{signature}, where the signature is the HMAC-%s of %s with the secret, in %s.',
                      case style when 'timestamp' then 't={timestamp},' end,
                      coalesce(settings ->> 'signature_prefix',
                               case style when 'body' then digest else 'v1' end || '='),
                      upper(digest collate "C"),
                      coalesce(settings ->> 'signature_content',
                               case style when 'body' then '{body}' else '{timestamp}.{body}' end),
                      coalesce(settings ->> 'signature_encoding', 'hex')) end
          from coalesce(settings ->> 'signature', 'standard') as style,
               coalesce(settings ->> 'signature_digest', 'sha256') as digest);

-- Describes the key that a broker's options choose. Returns NULL if they choose none.
create or replace function rowbell.key_description(settings jsonb) returns text
language sql immutable
return 'The key of the message, from the template ' || (settings ->> 'key');

-- Returns the headers that Rowbell sets for a subscription. Its own headers stay out: they may be credentials.
create or replace function rowbell.contract_headers(target rowbell.subscriptions)
returns table (name text, required boolean, description text)
language sql stable
begin atomic
  select n.name, h.required,
         concat(h.description, case when (target).settings ? 'batch_size' and n.name in ('webhook-scope', 'traceparent')
                                    then ' It is sent only if all events of the batch have the same.' end)
    from (values
      ('{webhook-id,id_header}'::text[], 'id', true, true,
       case when (target).settings ? 'batch_size'
            then 'The id of this set of events. A retry may have another set, so drop duplicates by the events'' ids.'
            else 'The id of the event. It is the same in each attempt.' end),
      ('{webhook-timestamp}', null, true, true, 'The time of this attempt, in seconds since 1970.'),
      ('{timestamp_header}', null, true, true,
       'The time of this attempt, in ' || case (target).settings ->> 'timestamp_format' when 'iso8601' then 'ISO 8601.'
         else coalesce((target).settings ->> 'timestamp_format', 'seconds') || ' since 1970.' end),
      (array[rowbell.signature_header(target), 'signature_header'], null, true, true,
       rowbell.signature_description((target).settings)),
      ('{webhook-signature}', null, rowbell.signature_header(target) <> 'webhook-signature', true,
       rowbell.signature_description('{}')),
      ('{webhook-source}', 'source', true, false, 'The installation that sent it.'),
      ('{webhook-scope}', 'scope', (target).scope is null, false, 'The tenant, percent-encoded, or * for all.'),
      ('{fixed_headers}', null, true, true, 'It has the same value in each request.'),
      ('{type_header}', 'type', true, true, 'The type of the event.'),
      (null, 'version', true, true, 'The number of the event in its installation.'),
      (null, 'key', (target).settings ? 'key' and (target).settings ->> 'url' !~* '^kafka', false,
       rowbell.key_description((target).settings)),
      (null, 'row-version', (target).settings ? 'include' or rowbell.gets_objects(target), false,
       'It is higher for a later change of the row.'),
      ('{traceparent}', 'traceparent', rowbell.context_members(target) <> '{}', false, 'The trace of the writer.'))
      as h (of_webhook, of_broker, applies, required, description),   -- of_webhook: names, and options that give one
         lateral (select o.name from rowbell.own_headers(coalesce((target).settings, '{}')) o
                   where coalesce((target).kind, 'webhook') = 'webhook'
                     and coalesce(o.option, o.name) = any (h.of_webhook)
                  union all
                  select unnest(array[h.of_broker, (target).settings ->> (h.of_broker || '_header')])   -- id and type
                   where (target).kind = 'broker') as n (name)
   where h.applies and n.name is not null;
end;

-- PUBLIC for record, publish, subscribe, operator.
-- Returns the JSON Schema and an example of each type's data, and the schema of the body around it. With a
-- subscription, they follow its options. body_schema is NULL for a worker, and for a type that webhooks may not get.
create or replace function rowbell.describe_types(
  subscription text default null, types text[] default null, ticket text default rowbell.caller_ticket())
returns table (type text, kind text, description text, schema jsonb, example jsonb, body_schema jsonb)
language plpgsql security definer set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  caller constant name := rowbell.caller_of(ticket);
  target constant rowbell.subscriptions := rowbell.contract_target(caller, subscription);
begin
  return query
    select t.type, t.kind, t.description, t.schema, t.example,
           case when t.webhook and target.kind is distinct from 'worker'
                then rowbell.body_schema(rowbell.body_target(caller, target, t.type), t.type, t.is_row, t.schema) end
      from rowbell.contract_messages(caller, target, types) t;
end $$;
