-- The rules for an object type (all_problems.sql).

-- Returns the problem if a tracked type's `becomes` waits for a state that can pass between two reads, or else NULL.
create or replace function rowbell.track_step_problem(source jsonb) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return (select format('becomes: a tracked type misses a value of %I that lasts only briefly, or passes during an '
                        'outage. To get each step, use a type with `from`, and without `track` or `of`. If the '
                        'latest state is enough, replace becomes with the condition: %s',
                        min(t.name), rowbell.becomes_condition(source))
            from rowbell.becomes_tests(source -> 'becomes') t
           where source ? 'track' and not (t.is_negated and t.choices = '[null]') having count(*) > 0);
end $$;

-- Returns the problems of a stored type.
create or replace function rowbell.type_problems(reader name, declared rowbell.object_types, with_warnings boolean)
returns table (rule text, severity rowbell.severity, detail text, remedy text)
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp as $$
declare
  is_own  constant boolean := not declared.source ? 'of';   -- else the other type has the rules about its objects
  blocker constant text := rowbell.object_problem(declared);
begin
  return query
  select r.rule, r.severity::rowbell.severity, r.detail, r.remedy from (
    select 'object type cannot work', 'error', blocker, null
    union all   -- a grant mends these, or setting the source again
    select 'object type cannot work', 'warning', rowbell.object_any_problem(declared), null
     where with_warnings and blocker is null
    union all
    select 'object type may be misread', 'error', rowbell.object_misread_problems(declared), null
    union all
    select 'tracked type misses steps', 'error', rowbell.track_step_problem(declared.source), null
    union all
    select 'template cannot send deletes', 'error',
           rowbell.body_delete_problem((rowbell.object_head(declared)).name, declared), null
    union all
    select 'expression is not followed', 'error', case when rowbell.track_lacks_link(declared)
             then u.label || ': a change of its rows may make no event until you run rowbell apply, or set the source '
                          || 'again' else u.detail end, null
      from rowbell.track_unfollowed(declared) u where is_own and declared.source ? 'track'
    union all
    select 'object type lacks values', 'error', rowbell.object_unmet_needs(declared), null where is_own
    union all
    select 'time has no zone', 'error', rowbell.zone_problem(nullif(concat_ws(
             ', ', rowbell.object_times_without_zone(declared),   -- compute_install refuses a new expression itself
             case when with_warnings then rowbell.compute_times_without_zone(declared) end), '')), null
     where is_own
    union all
    select case when f.rule <> 'column is not watched' then 'object type cannot match'
                when exists (select from rowbell.condition_follows(rowbell.object_condition(declared)))
                  then 'object type misses its change' else 'object type misses updates' end,
           case f.rule when 'column is not watched' then 'loss' else 'error' end, f.detail, f.hint
      from rowbell.object_reader_problems(reader, declared) f where is_own) as r (rule, severity, detail, remedy)
   where r.detail is not null;
end $$;
