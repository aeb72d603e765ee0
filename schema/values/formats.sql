-- The bodies of Supabase's database webhooks and of Hasura's event triggers, for a row change. They are made here
-- because their parts come from the event's data, which a dispatcher never parses. CloudEvents only wraps the data: see
-- common/webhook/webhook_body.c.

-- Returns what a format calls an operation.
create or replace function rowbell.format_operation(format text, op text) returns text
language sql immutable
return case op when 'update' then 'UPDATE' when 'delete' then 'DELETE' when 'create' then 'INSERT'
               else case format when 'hasura' then 'MANUAL' else 'READ' end end;

-- Returns the body of a row change in the subscription's format, supabase or hasura. `data` comes from
-- rowbell.values_delivered. Members that the other product lacks go into the member `rowbell`.
create or replace function rowbell.format_body(
  target rowbell.subscriptions, event rowbell.events, data jsonb, relation oid, attempt int)
returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  -- generated from common/rules/settings.h
  default_ms constant jsonb :=
    '[5000, 300000, 1800000, 7200000, 18000000, 36000000, 50400000, 72000000, 86400000]'::jsonb;
  -- end
  operation   constant text := rowbell.format_operation(target.settings ->> 'format', data ->> 'op');
  ours        constant jsonb := data - '{table,op,old,new}'::text[];
  schema_name constant text := coalesce(
    (select n.nspname from pg_class c join pg_namespace n on n.oid = c.relnamespace where c.oid = relation),
    (select p.relation_schema from rowbell.published p
      where p.name = data ->> 'table' and (p.tenant is null or rowbell.scope_of(p.tenant::text) = event.scope)
      limit 1));
begin
  if data is null then
    return null;
  elsif target.settings ->> 'format' = 'supabase' then
    return jsonb_build_object('type', operation, 'schema', schema_name, 'table', data -> 'table',
                              'record', data -> 'new', 'old_record', data -> 'old', 'rowbell', ours);
  end if;
  return jsonb_build_object(
    'id', rowbell.event_id(event.occurred_at, event.seq),
    'created_at', to_char(event.occurred_at at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'),
    'trigger', jsonb_build_object('name', target.name),
    'table', jsonb_build_object('schema', schema_name, 'name', data -> 'table'),
    'event', jsonb_build_object(
      'op', operation,
      'data', jsonb_build_object('old', data -> 'old', 'new', data -> 'new'),
      'session_variables', data -> 'context',
      'trace_context', case when data ? 'traceparent' then jsonb_build_object(
        'trace_id', split_part(data ->> 'traceparent', '-', 2),
        'span_id', split_part(data ->> 'traceparent', '-', 3)) end),
    'delivery_info', jsonb_build_object(
      'current_retry', attempt - 1,
      'max_retries', jsonb_array_length(coalesce(target.settings -> 'retry', default_ms))),
    'rowbell', ours - '{context,traceparent}'::text[]);
end $$;
