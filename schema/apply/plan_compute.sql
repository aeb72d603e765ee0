-- What a plan does for computed members (compute/compute_function.sql). Its rehearsal has the rights of Rowbell's
-- owner, so it only writes their probes. The caller then examines these with its own rights.

-- True if a type's entry has SQL expressions.
create or replace function rowbell.entry_has_expressions(given jsonb) returns boolean
language sql immutable
return jsonb_typeof(given -> 'compute') = 'object' or given #>> '{track,where}' is not null;

-- True if a function that a tracked type calls was replaced, and its tracker has no job at which it would notice that.
create or replace function rowbell.plan_calls_replaced(stored rowbell.object_types) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  tracker constant int := stored.subscription_id;
  noted   constant text := (select (rowbell.track_shape_stored(tracker, t.shape)).outline ->> 'calls'
                              from rowbell.trackers t where t.subscription_id = tracker);
begin
  return noted is not null and noted is distinct from rowbell.compute_calls_digest(stored.settings)
     and not exists (select from rowbell.job_states j
                      where j.subscription_id = tracker and j.state not in ('poisoned', 'cancelled'));
end $$;

-- Returns the step of a type that equals its entry as a change, if its function must be written again, or its tracker
-- must walk. `tables` has the steps of the tables that change.
create or replace function rowbell.plan_compute_renewed(step rowbell.plan_step, tables rowbell.plan_step[])
returns rowbell.plan_step
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  stored constant rowbell.object_types := rowbell.object_type_named(step.name);
  change text;
begin
  if stored.settings ? 'computed' and not stored.source ? 'of' and step.action is distinct from 'change' then
    change := case
      when exists (select from unnest(tables) t
                    where t.relation = any (rowbell.compute_relations(stored.settings))
                       or t.unique_name = any (rowbell.object_tables(stored)))
           or rowbell.compute_is_outdated(stored) then 'its function is written again for the present tables'
      when rowbell.plan_calls_replaced(stored)
        then 'a function that it calls was replaced, so a walk sends the differences' end;
  end if;
  if change is not null then
    step.action := 'change';
    step.changes := array[case when stored.source ? 'compute' then 'compute: ' else 'where: ' end || change];
    step.effects := '{}'::text[];
    step.broken := null;
  elsif not stored.source ? 'of' and step.action is distinct from 'change' and rowbell.track_lacks_link(stored) then
    step.action := 'change';
    step.changes := array['join: a link is derived for a table that an expression reads'];
  end if;
  return step;
end $$;

-- Returns the rehearsed step of a type with its probes, and with the tables that no scope filters. `was` is the type's
-- source before the step.
create or replace function rowbell.plan_compute_rehearsed(step rowbell.plan_step, was jsonb) returns rowbell.plan_step
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  stored constant rowbell.object_types := rowbell.object_type_named(step.name);
begin
  step.options := step.options || jsonb_build_object(
    'examine', rowbell.compute_work(step.caller, stored) - 'create' || rowbell.compute_zone_problems(was, stored.source)
               || jsonb_build_object('is_same', was = stored.source));
  step.effects := step.effects || array(
    select format('wider access: compute reads table %I.%I, whose rows no scope filters', t ->> 'schema', t ->> 'name')
      from jsonb_array_elements(stored.settings #> '{computed,tables}') as t where not t ? 'scope');
  return step;
end $$;

-- Returns a further step for a type whose entry has problems, with the probes of those members that have none so far.
-- So one run reports all problems. Returns no row unless the caller could make the type's function.
create or replace function rowbell.plan_compute_refused(step rowbell.plan_step, given jsonb)
returns setof rowbell.plan_step
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  root constant rowbell.published := rowbell.published_named(given ->> 'from');
  home constant name := (select n.nspname from pg_class c join pg_namespace n on n.oid = c.relnamespace
                          where c.oid = root.relation and has_schema_privilege(step.caller, n.oid, 'create'));
begin
  if home is not null and rowbell.entry_has_expressions(given) and not exists (
       select from rowbell.event_types t where t.type = step.name and not rowbell.acts_as(step.caller, t.owner)) then
    step.options := jsonb_build_object('examine', jsonb_build_object(
      'schema', home, 'is_same', (rowbell.object_type_named(step.name)).source = step.options -> 'source',
      'probes', (
        select coalesce(jsonb_object_agg(m.key, rowbell.compute_query_sql(
                 rowbell.compute_parse(m.value, home), root, is_probe => true)), '{}')
          from rowbell.source_parts(rowbell.entry_source(given)) p
         cross join jsonb_each_text(case p.key
           when 'compute' then jsonb_path_query_first(p.part, 'strict $.compute ? (@.type() == "object")')
           when 'track' then jsonb_build_object('rowbell_where', p.part #> '{track,where}') end) m
         where m.value is not null and not exists (select from rowbell.source_problems(null, p.part)))));
    return next step;
  end if;
end $$;

-- INTERNAL for everybody. Public functions call it with their caller's rights.
-- Returns the result of plan_as, with a type's step once for each member that is refused. If the entry is unchanged, a
-- migration has broken it (broken_entries.sql).
create or replace function rowbell.plan_examined(steps jsonb) returns jsonb
language plpgsql set search_path = pg_catalog, pg_temp set lock_timeout = '5s' as $$
begin
  if not steps @? '$.options.examine' then
    return steps;
  end if;
  return (
    select jsonb_agg(s.step #- '{options,examine}' || jsonb_strip_nulls(jsonb_build_object(
             'problem', f.problem,
             'broken', case when s.step #> '{options,examine,is_same}' = 'true' then f.problem end)) order by s.place)
      from jsonb_array_elements(steps) with ordinality as s (step, place)
      left join lateral (
        select replace(format('compute %s: ', p.key), 'compute rowbell_where', 'track: where') || reason as problem
          from jsonb_each_text(s.step #> '{options,examine,probes}') p
         cross join rowbell.compute_examine(s.step #>> '{options,examine,schema}', p.value) e
         cross join coalesce(e.problem, case e.result when 'timestamp'
                                          then s.step #> '{options,examine,zoneless}' ->> p.key end) as reason
         where reason is not null) f on true
     where f.problem is not null or s.step #> '{options,examine}' is null or s.step ->> 'problem' is null);
end $$;
