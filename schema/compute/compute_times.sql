-- Which computed fields have a time without a zone (objects/object_times.sql).

-- The same for the computed members of a stored type, whose SQL types are in the comment of its function.
create or replace function rowbell.compute_times_without_zone(declared rowbell.object_types) returns text
language sql stable
return (select string_agg(m.key, ', ' order by m.key)
          from jsonb_each_text(jsonb_path_query_first(
                 rowbell.json_or_null(obj_description(rowbell.compute_function(declared), 'pg_proc')),
                 'strict $ ? (@.type() == "object")')) m
         where m.value = 'timestamp' and not (declared).source ? 'timestamps');

-- Returns that problem for each expression that a change of a source brings, in case its result is a timestamp. Only
-- the caller's session can tell that (compute_install.sql).
create or replace function rowbell.compute_zone_problems(was jsonb, wanted jsonb) returns jsonb
language sql stable
return jsonb_build_object('zoneless', (
  select jsonb_object_agg(m.key, rowbell.zone_problem('its result')) from jsonb_each(wanted -> 'compute') m
   where not wanted ? 'timestamps' and (was ? 'timestamps' or m.value is distinct from was -> 'compute' -> m.key)));
