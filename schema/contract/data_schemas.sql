-- The schema and the example of each type's data, as values/value_reading.sql delivers it.

-- Returns the optional members that the option `context` adds.
create or replace function rowbell.context_members(target rowbell.subscriptions) returns jsonb
language sql stable
return case when (target).id is null or (target).settings -> 'context' = 'true'
            then '{"context": {"type": ["object", "null"], "additionalProperties": true},
                   "traceparent": {"type": "string"}}'::jsonb else '{}' end;

-- Returns the schema of a row version. Its example is lower than every real one.
create or replace function rowbell.version_schema() returns jsonb
language sql stable
return jsonb_build_object('type', 'string', 'examples', array[rowbell.row_version(0, 0, 0)]);

-- Returns the schema of a row event. `columns` comes from column_schemas, and table_name NULL is any table.
-- A subscription with values gets one of two forms: all of them, or the member `omitted` and perhaps some.
create or replace function rowbell.row_schema(target rowbell.subscriptions, table_name text, op text, columns jsonb)
returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  has_values constant boolean := target.settings -> 'include' <> '[]';
  -- A job that stands for several events can have other sides, and another op, than its type.
  is_merged  constant boolean := has_values and target."coalesce" and op <> 'read';
  absent     constant text[] := case when is_merged or op = 'update' then '{}'::text[]
                                     when op = 'delete' then '{new,changed}' else '{old,changed}' end;
  names      constant jsonb := '{"type": "array", "items": {"type": "string"}}'::jsonb;
  context    constant jsonb := rowbell.context_members(target);
  version    constant jsonb := jsonb_build_object('version', rowbell.version_schema());
  omitted    constant jsonb := jsonb_build_object('omitted', names);
  changed    constant jsonb := jsonb_build_object('changed', names) - absent;
  whole      constant jsonb := jsonb_build_object('old', rowbell.schema_object(columns),
                                                  'new', rowbell.schema_object(columns)) - absent;
  partial    constant jsonb := whole #- '{old,required}' #- '{new,required}';
  address    constant jsonb := jsonb_build_object(
    'table', jsonb_strip_nulls(rowbell.schema_constant(table_name)),
    'key', '{"type": "string", "description": "Empty if any row may have changed, as by a TRUNCATE.",
             "examples": ["rowbell-test"]}'::jsonb,
    'op', case when is_merged
               then jsonb_build_object('type', 'string', 'enum', op || array_remove('{create,update,delete}', op))
               else rowbell.schema_constant(op) end);
begin
  if target.id is null and (columns <> '{}' or table_name is null) then
    return rowbell.schema_object(address, context || version || partial || changed || omitted);
  elsif has_values is not true then
    return rowbell.schema_object(address, context);
  end if;
  return rowbell.schema_union(
    rowbell.schema_object(
      address || version || case when is_merged then '{}' when columns = '{}' then whole else whole || changed end,
      context || whole || changed || '{"omitted": {"not": {}}}'),
    rowbell.schema_object(address || version || omitted || case when is_merged then '{}' else partial end,
                          context || partial || changed));
end $$;

-- Returns made-up data for a schema from row_schema. Its key is rowbell-test.
create or replace function rowbell.row_example(schema jsonb) returns jsonb
language sql stable strict
return (select case when example ? 'changed' and example ->> 'op' = 'update'
                    then example || jsonb_build_object('changed', array(select jsonb_object_keys(example -> 'new')))
                    else example - array['changed', case example ->> 'op' when 'delete' then 'new' else 'old' end] end
               - '{omitted,context,traceparent}'::text[]
          from rowbell.schema_example(schema, is_full => true) as example);

-- Returns the members that every change of a subscription's state has (jobs/life_cycle.sql).
create or replace function rowbell.life_members() returns jsonb
language sql immutable
return '{"customer": {"type": ["string", "null"]}, "scope": {"type": ["string", "null"]},
         "class": {"type": ["string", "null"]}}'::jsonb;

-- Returns the schema of the events at an outage's start and end.
create or replace function rowbell.outage_schema() returns jsonb
language sql stable
return rowbell.schema_object(
  '{"subscription": {"type": "string"},
    "since": {"type": "string", "format": "date-time", "examples": ["2030-01-31T14:00:00+00:00"]}}'
  || rowbell.life_members());

-- Returns the schema of one of Rowbell's own types (common/rules/event_types.def), unless it is about a row.
create or replace function rowbell.own_type_schema(type text) returns jsonb
language sql stable
return case type
  when 'rowbell.event.poisoned' then rowbell.schema_object(
    '{"seq": {"type": "integer"}, "type": {"type": ["string", "null"]}, "subject": {"type": ["string", "null"]},
      "error": {"type": ["string", "null"]}}')
  when 'rowbell.job.poisoned' then rowbell.schema_object(
    '{"subscription": {"type": "string"}, "jobs": {"type": "integer"}, "class": {"type": "string"},
      "seqs": {"type": "array", "items": {"type": "integer"}}}')
  when 'rowbell.subscription.disabled' then rowbell.schema_object(
    '{"subscription": {"type": "string"}, "reason": {"type": "string"}}',
    '{"error": {"type": ["string", "null"]}, "condition": {"type": "string"}}' || rowbell.life_members())
  when 'rowbell.subscription.failing' then rowbell.outage_schema()
  when 'rowbell.subscription.recovered' then rowbell.outage_schema()
  when 'rowbell.subscription.expired' then rowbell.schema_object(
    '{"subscription": {"type": "string"}, "jobs": {"type": "integer"}}' || (rowbell.life_members() - 'class'))
  when 'rowbell.backlog' then rowbell.schema_object(
    '{"what": {"type": "string"}, "oldest_seconds": {"type": "number"}}')
  when 'rowbell.failover' then rowbell.schema_object(
    '{"loss": {"type": "string", "examples": ["possible"]}, "since": {"type": ["string", "null"]}}')
  when 'rowbell.objects.skipped' then rowbell.schema_object(
    '{"root": {"type": "string"}, "table": {"type": "string"}, "seq": {"type": "integer"},
      "reason": {"type": "string"}}')
  when 'rowbell.tracking.problem' then rowbell.schema_object(
    '{"type": {"type": "string"}, "problem": {"type": "string", "examples": ["stopped"]},
      "reason": {"type": "string"}}')
  when 'rowbell.capture.problem' then rowbell.schema_object(
    '{"table": {"type": "string"}, "problem": {"type": "string", "examples": ["disabled"]},
      "reason": {"type": "string"}}')
  when 'rowbell.test' then rowbell.schema_object(
    '{"test": {"type": "boolean", "const": true}, "subscription": {"type": "string"}}')
  when 'rowbell.backfill.done' then rowbell.schema_object(
    '{"table": {"type": "string", "examples": ["rowbell-test"]}, "rows": {"type": "integer"},
      "skipped": {"type": "integer"}, "tables_left": {"type": "integer"}}'
    || jsonb_build_object('version', rowbell.version_schema())) end;

-- Returns a declared schema in draft 2020-12, with the members that the subscription adds, because it may forbid
-- unknown ones. It stays as it was written if it needs neither change.
create or replace function rowbell.declared_schema(target rowbell.subscriptions, schema jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if exists (select from rowbell.schema_parts(schema) p where rowbell.schema_part_modern(p.part) <> p.part) then
    schema := rowbell.schema_flat(schema);
  end if;
  return case when target.settings -> 'context' = 'true'
              then rowbell.schema_with_members(schema, rowbell.context_members(target)) else schema end;
end $$;

-- Returns the types of contract_types with the schema and an example of their data. The example is NULL if a declared
-- type has none. Tenants' tables of one name may differ, so a schema allows each of their forms.
create or replace function rowbell.contract_schemas(caller name, target rowbell.subscriptions, patterns text[])
returns table (type text, kind text, description text, webhook boolean, is_row boolean, schema jsonb, example jsonb)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return query
    with types as (select * from rowbell.contract_types(caller, target, patterns)),
    uses (type, table_name) as (
      select t.type, t.table_name from types t
       where t.kind = 'row' or target.id is null and t.type = 'rowbell.backfill.read'
      union
      select t.type, p.name from types t, rowbell.backfill_tables(target) p where t.type = 'rowbell.backfill.read'),
    forms as materialized (
      select distinct p.name, rowbell.column_schemas(target, p) as columns
        from rowbell.contract_tables(target) p where p.name in (select u.table_name from uses u)),
    rows as (
      select u.type, rowbell.schema_union(variadic array_agg(
               rowbell.row_schema(target, u.table_name, split_part(u.type, '.', -1), coalesce(f.columns, '{}'))
               order by u.table_name collate "C", f.columns::text collate "C")) as schema
        from uses u left join forms f on f.name = u.table_name group by u.type)
    select t.type, t.kind, t.description, t.webhook, r.type is not null,
           coalesce(r.schema, own, built.schema, rowbell.declared_schema(target, s.schema), '{}'),
           coalesce(rowbell.row_example(r.schema), rowbell.schema_example(own), built.example, s.example)
      from types t cross join rowbell.own_type_schema(t.type) as own
      left join lateral (select * from rowbell.object_contract(target, t.type) where t.kind = 'object') built on true
      left join rows r on r.type = t.type
      left join rowbell.type_schemas s on s.type = t.type
     order by t.type collate "C";
end $$;
