-- Finds all problems of an object type's entry. Its step stops at the first one, so each part of the source is then
-- checked alone.

-- Returns the keys of a type's entry that are its source.
create or replace function rowbell.entry_source(given jsonb) returns jsonb
language sql stable
return (select coalesce(jsonb_object_agg(o.key, o.value), '{}') from jsonb_each(given) o
         where rowbell.source_option_types() ? o.key);

-- True if a type's entry is that of an object type.
create or replace function rowbell.has_source(given jsonb) returns boolean
language sql immutable
return given ?| '{from,of}';

-- True if a type's entry is that of a tracked type.
create or replace function rowbell.entry_is_tracked(given jsonb) returns boolean
language sql immutable
return (given ? 'of' or given -> 'track' <> 'false') is true;

-- Takes a source apart. The first part has only its root and scope, and no `key`. Each other one adds one key, or one
-- item of a key.
create or replace function rowbell.source_parts(source jsonb) returns table (key text, part jsonb)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  most_parts constant int := 200;
  is_tracked constant boolean := rowbell.entry_is_tracked(source);
  root       constant jsonb :=
    jsonb_build_object('from', source -> 'from', 'columns', '[]'::jsonb, 'track', is_tracked);
  scoped     constant jsonb := root || jsonb_build_object('scope', source -> 'scope');
begin
  return query values (null, root), (null, scoped);
  return query
    -- Only joins and computed members depend on the scope. The expressions of a tracked type also depend on its joins,
    -- and its conditions on all members.
    select o.key, case when is_tracked and o.key in ('condition', 'becomes') then source - '{condition,becomes}'::text[]
                       when is_tracked and o.key in ('compute', 'track')
                         then scoped || jsonb_build_object('join', source -> 'join')
                       when o.key in ('join', 'compute') then scoped
                       else root end || jsonb_build_object(o.key, i.item)
      from jsonb_each(source - '{from,scope}'::text[]) o
     cross join lateral (
       select jsonb_build_array(e) from jsonb_array_elements(o.value) as e where jsonb_typeof(o.value) = 'array'
       union all
       select jsonb_build_object(m.key, m.value) from jsonb_each(o.value) m where jsonb_typeof(o.value) = 'object'
       union all
       select o.value where jsonb_typeof(o.value) not in ('array', 'object') or o.value in ('[]', '{}')) as i (item)
     limit most_parts;
end $$;

-- Returns the problems that the type with this id would have with a source. It stores nothing.
create or replace function rowbell.source_problems(type_id int, source jsonb) returns setof text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  root   constant rowbell.published := rowbell.published_named(source ->> 'from');
  wanted rowbell.object_types;
  hint   text;
begin
  wanted.type_id := type_id;
  wanted.source := rowbell.type_source_checked(source);
  perform rowbell.plan_refuse(rowbell.object_table_problem(root, '{}')) where root.relation is null or root.key = '{}';
  wanted.settings := rowbell.object_settings(wanted.source, root, '{}');
  return query select rowbell.object_source_problems(wanted);
exception when data_exception then
  get stacked diagnostics hint = pg_exception_hint;
  return next rowbell.plan_problem(sqlerrm, hint);
end $$;

-- Returns a type's step once for each problem of its entry. A problem begins with its key. The
-- rehearsal must have published the tables.
create or replace function rowbell.plan_type_problems(step rowbell.plan_step, given jsonb)
returns setof rowbell.plan_step
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  stored constant rowbell.event_types := (select t from rowbell.event_types t where t.type = step.name);
begin
  if given -> 'from' is null or given ? 'of'
     or stored.id is not null and not rowbell.may_manage(step.caller, stored.owner)
     or not has_function_privilege(step.caller, 'rowbell.set_type_source'::regproc::oid, 'execute') then
    return next step;
    return;
  end if;
  for step.problem in
      select concat(case when not f.problem ^@ f.key then f.key || ': ' end, f.problem)
        from (select distinct on (a.problem) a.*
                from (select p.key, p.place, rowbell.source_problems(stored.id, p.part)
                        from rowbell.source_parts(rowbell.entry_source(given)) with ordinality as p (key, part, place)
                      union all
                      select null, null, step.problem) as a (key, place, problem)
               order by a.problem, (a.key = 'becomes' or a.place is null) is true, a.place) f
       order by f.place nulls first loop
    return next step;
  end loop;
  return query select * from rowbell.plan_compute_refused(step, given);
end $$;
