-- The formats of a body. common/rules/formats.def is their home, and formats.h explains the columns.
-- A dispatcher writes the envelope around the data. A body that is made of the data's parts is made here.

-- Returns the format that these settings ask for. In its envelope, "$id" stands for the event's id, and so on.
create or replace function rowbell.format_of(
  settings jsonb, out name text, out omits_empty boolean, out is_bare boolean, out shows_subscription boolean,
  out content_type text, out batch_type text, out topic text, out envelope json)
language sql immutable
begin atomic
  select * from (values
    -- generated from common/rules/formats.def
    ('rowbell', false, false, false, 'application/json', 'application/json', 'rowbell.{table}',
     '{"id":"$id","type":"$type","timestamp":"$time","subject":"$subject","test":"$test","data":"$data",
       "scope":"$scope"}'::json),
    ('cloudevents', true, false, false, 'application/cloudevents+json', 'application/cloudevents-batch+json',
     'rowbell.{table}',
     '{"id":"$id","type":"$type","time":"$time","subject":"$subject","traceparent":"$traceparent","source":"$source",
       "specversion":"1.0","datacontenttype":"application/json","test":"$test","data":"$data"}'::json),
    ('supabase', false, false, false, 'application/json', 'application/json', 'rowbell.{table}',
     '{"id":"$id","type":"$type","timestamp":"$time","subject":"$subject","test":"$test","data":"$data",
       "scope":"$scope"}'::json),
    ('hasura', false, false, true, 'application/json', 'application/json', 'rowbell.{table}',
     '{"id":"$id","type":"$type","timestamp":"$time","subject":"$subject","test":"$test","data":"$data",
       "scope":"$scope"}'::json),
    ('template', false, false, false, 'application/json', 'application/json', 'rowbell.{table}',
     '{"id":"$id","type":"$type","timestamp":"$time","subject":"$subject","test":"$test","data":"$data",
       "scope":"$scope"}'::json),
    ('debezium', false, true, false, 'application/json', 'application/json', 'outbox.event.{aggregate}',
     '{"payload":"$data"}'::json)
    -- end
  ) as f (name) where f.name = coalesce(settings ->> 'format', 'rowbell');
end;

-- True if rowbell.format_body makes the bodies of rows. Claims ask this often, so it is not a query.
create or replace function rowbell.format_needs_values(settings jsonb) returns boolean
language sql immutable
return settings ->> 'format' in (
  -- generated from common/rules/formats.def: needs_values
  'supabase', 'hasura'
  -- end
) is true;

-- Returns what a format calls an operation.
create or replace function rowbell.format_operation(format text, op text) returns text
language sql immutable
return case op when 'update' then 'UPDATE' when 'delete' then 'DELETE' when 'create' then 'INSERT'
               else case format when 'hasura' then 'MANUAL' else 'READ' end end;

-- Returns the body of Supabase's database webhooks. What that lacks goes into the member `rowbell`.
create or replace function rowbell.format_supabase(
  target rowbell.subscriptions, event rowbell.events, data jsonb, schema_name text, attempt int)
returns jsonb
language sql stable
return jsonb_build_object(
  'type', rowbell.format_operation('supabase', data ->> 'op'), 'schema', schema_name, 'table', data -> 'table',
  'record', data -> 'new', 'old_record', data -> 'old', 'rowbell', data - '{table,op,old,new}'::text[]);

-- The same for Hasura's event triggers.
create or replace function rowbell.format_hasura(
  target rowbell.subscriptions, event rowbell.events, data jsonb, schema_name text, attempt int)
returns jsonb
language plpgsql stable as $$
declare
  -- generated from common/rules/settings.h
  default_ms constant jsonb :=
    '[5000, 300000, 1800000, 7200000, 18000000, 36000000, 50400000, 72000000, 86400000]'::jsonb;
  -- end
begin
  return jsonb_build_object(
    'id', rowbell.event_id(event.occurred_at, event.seq),
    'created_at', to_char(event.occurred_at at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'),
    'trigger', jsonb_build_object('name', target.name),
    'table', jsonb_build_object('schema', schema_name, 'name', data -> 'table'),
    'event', jsonb_build_object(
      'op', rowbell.format_operation('hasura', data ->> 'op'),
      'data', jsonb_build_object('old', data -> 'old', 'new', data -> 'new'),
      'session_variables', data -> 'context',
      'trace_context', case when data ? 'traceparent' then jsonb_build_object(
        'trace_id', split_part(data ->> 'traceparent', '-', 2),
        'span_id', split_part(data ->> 'traceparent', '-', 3)) end),
    'delivery_info', jsonb_build_object(
      'current_retry', attempt - 1,
      'max_retries', jsonb_array_length(coalesce(target.settings -> 'retry', default_ms))),
    'rowbell', data - '{table,op,old,new,context,traceparent}'::text[]);
end $$;

-- Returns the body of a row, if the subscription's format needs values. `data` comes from rowbell.values_delivered.
create or replace function rowbell.format_body(
  target rowbell.subscriptions, event rowbell.events, data jsonb, relation oid, attempt int)
returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  schema_name constant text := coalesce(
    (select n.nspname from pg_class c join pg_namespace n on n.oid = c.relnamespace where c.oid = relation),
    (select p.relation_schema from rowbell.published p
      where p.name = data ->> 'table' and (p.tenant is null or rowbell.scope_of(p.tenant::text) = event.scope)
      limit 1));
begin
  return case target.settings ->> 'format'
    -- generated from common/rules/formats.def: functions
    when 'supabase' then rowbell.format_supabase(target, event, data, schema_name, attempt)
    when 'hasura' then rowbell.format_hasura(target, event, data, schema_name, attempt)
    -- end
  end;
end $$;
