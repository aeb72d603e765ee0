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
        '{"session_variables": {"type": ["object", "null"]}, "trace_context": {"type": ["object", "null"]}}'
        || jsonb_build_object('op', operation,
                              'data', rowbell.schema_object(jsonb_build_object('old', old_row, 'new', new_row)))),
      'delivery_info',
      rowbell.schema_object('{"current_retry": {"type": "integer"}, "max_retries": {"type": "integer"}}'),
      'rowbell', ours);
end $$;

-- Returns the schema of the whole body for data of this schema, or NULL for a worker.
create or replace function rowbell.body_schema(target rowbell.subscriptions, type text, is_row boolean, data jsonb)
returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  form  constant record := rowbell.format_of(target.settings);
  mark  constant jsonb :=
    '{"test": {"type": "boolean", "const": true, "description": "The event is a sample. Do not act on it."}}'::jsonb;
  scope constant jsonb := case when target.settings -> 'scope_in_body' = 'true'
    then '{"scope": {"type": ["string", "null"], "description": "The tenant, or * for all."}}'::jsonb else '{}' end;
begin
  if target.kind = 'worker' then
    return null;
  elsif form.is_bare and scope = '{}' then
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
             when m.fact = '$data' then rowbell.schema_moved(data, '/properties/' || m.name)
             when may_lack and not form.omits_empty then '{"type": ["string", "null"]}'
             when m.fact ^@ '$' then '{"type": "string"}'
             else rowbell.schema_constant(m.fact) end) as s (schema));
end $$;

-- Returns the name of the header with a webhook's signature.
create or replace function rowbell.signature_header(target rowbell.subscriptions) returns text
language sql stable
return case (target).settings ->> 'signature' when 'body' then 'x-hub-signature-256' else 'webhook-signature' end;

-- Returns the headers that Rowbell sets for a subscription. Its own headers stay out: they may be credentials.
create or replace function rowbell.contract_headers(target rowbell.subscriptions)
returns table (name text, required boolean, description text)
language sql stable
begin atomic
  select n.name, h.required,
         concat(h.description, case when (target).settings ? 'batch_size' and n.name in ('webhook-scope', 'traceparent')
                                    then ' It is sent only if all events of the batch have the same.' end)
    from (values
      ('webhook-id', 'id', true, true,
       case when (target).settings ? 'batch_size'
            then 'The id of this set of events. A retry may have another set, so drop duplicates by the events'' ids.'
            else 'The id of the event. It is the same in each attempt.' end),
      ('webhook-timestamp', null, true, true, 'The time of this attempt, in seconds since 1970.'),
      (rowbell.signature_header(target), null, true, true, 'An HMAC-SHA256 with the secret of the subscription.'),
      ('webhook-source', 'source', true, false, 'The installation that sent it.'),
      ('webhook-scope', 'scope', (target).scope is null, false, 'The tenant, percent-encoded, or * for all.'),
      (null, 'type', true, true, 'The type of the event.'),
      (null, 'version', true, true, 'The number of the event in its installation.'),
      (null, 'row-version', (target).settings ? 'include', false, 'It is higher for a later change of the row.'),
      ('traceparent', 'traceparent', rowbell.context_members(target) <> '{}', false, 'The trace of the writer.'))
      as h (of_webhook, of_broker, applies, required, description),
         lateral (select case coalesce((target).kind, 'webhook')
                           when 'webhook' then h.of_webhook when 'broker' then h.of_broker end) as n (name)
   where h.applies and n.name is not null;
end;

-- PUBLIC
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
           case when t.webhook then rowbell.body_schema(target, t.type, t.is_row, t.schema) end
      from rowbell.contract_schemas(caller, target, types) t;
end $$;
