-- Compares a document with the database and its catalog. It writes nothing, and locks no table of the application.
-- plan_rehearsal.sql then tries the steps out.

-- Fills in the step for one entry. If a check raises an error, the message becomes the step's problem.
create or replace function rowbell.plan_one(
  step rowbell.plan_step, options jsonb, document jsonb, prune boolean, adopt boolean)
returns rowbell.plan_step
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  hint text;
begin
  return case step.object
    when 'table' then rowbell.plan_table(step, options - '{exclude,derived}'::text[], document, prune, adopt)
    when 'type' then rowbell.plan_type(step, options, adopt)
    when 'schedule' then rowbell.plan_schedule(step, options, document, adopt)
    else rowbell.plan_subscription(step, options, prune is true, adopt) end;
exception when data_exception or syntax_error_or_access_rule_violation or program_limit_exceeded
               or feature_not_supported or integrity_constraint_violation then
  get stacked diagnostics hint = pg_exception_hint;
  step.problem := rowbell.plan_problem(sqlerrm, hint);
  return step;
end $$;

-- Returns a step for each table that the document chooses, and for each entry that chooses badly.
create or replace function rowbell.plan_tables(
  caller name, document jsonb, prune boolean, adopt boolean, schemas name[])
returns setof rowbell.plan_step
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  section   constant jsonb := document -> 'tables';
  types     constant rowbell.object_types[] := rowbell.plan_object_types(document, schemas);
  followers constant rowbell.subscriptions[] := array(
    select f from rowbell.plan_followers(document, schemas) f where document @? '$.tables.*.watch');
  chosen    record;
  step      rowbell.plan_step;
begin
  for chosen in
      select c.relation, c.problem, min(c.entry) as entry, max(c.entry) as other,
             count(distinct (section -> c.entry) - 'exclude') filter (where c.problem is null) > 1 as differs
        from (select k.*, rank() over (partition by k.relation order by k.by_name desc) as rank
                from rowbell.plan_tables_chosen(section, schemas) k) c
       where c.rank = 1 or c.problem is not null
       group by c.relation, c.problem, case when c.relation is null then c.entry end
       order by c.relation::regclass::text loop
    step := rowbell.plan_step_new(caller, document ->> 'name', 'table', chosen.entry, chosen.relation);
    step.problem := case when chosen.differs
      then format('%s and %s give it different options: exclude it from one', chosen.entry, chosen.other)
      else chosen.problem end;
    step.derived := coalesce(section -> chosen.entry -> 'derived', case when step.problem is null then
      rowbell.plan_derived(chosen.relation, section -> chosen.entry, types, followers, document, prune) end);
    return next case when step.problem is not null then step
                     else rowbell.plan_one(step, section -> chosen.entry, document, prune, adopt) end;
  end loop;
end $$;

-- Returns the steps that remove what the file manages and no longer has, or without `prune` those that stop or
-- keep it (file_entries.sql). `steps` has those of the document's entries.
create or replace function rowbell.plan_leftovers(
  caller name, document jsonb, steps rowbell.plan_step[], prune boolean, adopt boolean)
returns setof rowbell.plan_step
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  manager constant text := document ->> 'name';
  chosen  constant oid[] := array(select s.relation from unnest(steps) s where s.object = 'table');
  item    record;
  step    rowbell.plan_step;
begin
  for item in
      -- A table that was made again has no triggers, so it is only a candidate.
      select 'table' as object, null as name, c.relation, '{}'::jsonb as options
        from rowbell.published p cross join rowbell.published_candidates(p) c
       where p.id in (select m.published_id from rowbell.managed m where m.file = manager)
         and case when c.relation = any (chosen) then false else (rowbell.published_of(c.relation)).id = p.id end
         and (rowbell.is_operator(caller) or rowbell.owns(caller, c.relation))
      union all
      select 'subscription', s.name, null, '{}' from rowbell.subscriptions s
       where s.id in (select m.subscription_id from rowbell.managed m where m.file = manager)
         and rowbell.may_manage(caller, s.owner)
         and s.name not in (select n
                              from jsonb_each(document -> 'subscriptions') d,
                                   unnest(array[d.key, d.value ->> 'renamed_from']) n
                             where n is not null)
      union all
      select 'schedule', t.key, null, jsonb_build_object('owner', t.owner) from rowbell.timers t
       where t.cron is not null and t.file = manager and rowbell.may_manage(caller, t.owner)
         and (document -> 'schedules' ? t.key) is not true
      union all
      select 'type', t.type, null, '{}' from rowbell.object_types o join rowbell.event_types t on t.id = o.type_id
       where o.file = manager and rowbell.may_manage(caller, t.owner) and (document -> 'types' ? t.type) is not true
       order by 1, 2, 3 loop
    step := rowbell.plan_one(rowbell.plan_step_new(caller, manager, item.object, item.name, item.relation),
                             item.options || '{"remove": true}', document, prune, adopt);
    return next case when not prune then rowbell.plan_stopped(step, document)
                     when item.object = 'table' then rowbell.plan_table_pruned(step, document, steps) else step end;
  end loop;
end $$;

-- Returns the steps that have an action or a problem. Two that claim the same name get a problem.
create or replace function rowbell.plan_with_clashes(steps rowbell.plan_step[]) returns setof rowbell.plan_step
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  tables constant text[] := array(select s.unique_name from unnest(steps) s group by 1 having count(*) > 1);
  stored constant text[] := array(select s.stored_name from unnest(steps) s group by 1 having count(*) > 1);
  step   rowbell.plan_step;
begin
  for step in select * from unnest(steps) s where s.action is not null or s.problem is not null loop
    if step.unique_name = any (tables) then
      step.problem := format('another table would also have the name %L: give each a name, or both schema_scope',
                             step.unique_name);
    elsif step.stored_name = any (stored) then
      step.problem := format('two entries stand for the subscription %s', step.stored_name);
    end if;
    return next step;
  end loop;
end $$;

-- Returns the steps of a plan, in the order in which they are applied.
-- prune: with NULL, the function does not even look for what the document has dropped.
-- is_whole: the document is a whole file, and no part of one.
create or replace function rowbell.plan_of(
  caller name, document jsonb, prune boolean, adopt boolean, schemas name[], is_whole boolean default false)
returns rowbell.plan_step[]
language plpgsql stable set search_path = pg_catalog, pg_temp set client_min_messages = error as $$
declare
  file_name constant text := coalesce(document ->> 'name', 'default');
  object    text;
  steps     rowbell.plan_step[] := '{}'::rowbell.plan_step[];
begin
  perform rowbell.plan_check_keys(
    document - 'name' || jsonb_strip_nulls(jsonb_build_object('name', document -> 'name')),
    '{"name": "string", "tables": "object", "types": "object", "subscriptions": "object", "schedules": "object"}');
  perform rowbell.plan_refuse('the name of a file has 1 to 100 characters')
    where length(file_name) not between 1 and 100;
  adopt := coalesce(adopt, false);
  document := document || jsonb_build_object(
    'name', file_name,
    'had', array(select e.entry from rowbell.file_entries e where is_whole and e.file = file_name),
    'subscriptions', rowbell.plan_renames_undone(caller, file_name, coalesce(document -> 'subscriptions', '{}')));

  foreach object in array '{type,table,subscription,schedule}'::text[] loop
    if object = 'table' then
      steps := steps || array(select rowbell.plan_tables(caller, document, prune, adopt, schemas));
      steps := steps || array(select rowbell.plan_dropped_tables(caller, document, steps, prune, schemas));
    else
      steps := steps || array(
        select rowbell.plan_one(rowbell.plan_step_new(caller, file_name, object, e.key), e.value, document, prune,
                                adopt)
          from jsonb_each(document -> (object || 's')) e order by e.value ? 'of', e.key);   -- leaders go first
    end if;
  end loop;
  steps := steps || array(select rowbell.plan_leftovers(caller, document, steps, prune, adopt) where prune is not null);
  perform rowbell.plan_check_stranger(document, steps) where is_whole and not prune;
  steps := rowbell.plan_with_sources(steps);
  return array(select rowbell.plan_ordered(array(select rowbell.plan_with_clashes(steps))));
end $$;

-- INTERNAL for record, publish, subscribe, index, operator.
-- Returns the caller's plan as JSON, in which it leaves the functions of the schema's owner.
create or replace function rowbell.plan_steps(
  document jsonb, prune boolean, adopt boolean, schemas name[] default current_schemas(false),
  ticket text default rowbell.caller_ticket())
returns jsonb
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set jit = off set plan_cache_mode = force_generic_plan as $$
begin
  return to_jsonb(rowbell.plan_of(rowbell.caller_of(ticket), document, prune, adopt, schemas));
end $$;

-- INTERNAL for record, publish, subscribe, index, operator.
-- Returns such a plan unchanged if no step has a problem. Otherwise it raises an error that names those of the types,
-- and the first five others.
create or replace function rowbell.plan_checked(steps jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  problems constant text[] := array(
    select format('%s %s: %s', p.object, p.name, p.reason)
      from (select s.object, s.name, reason, count(*) filter (where s.object <> 'type') over (rows unbounded preceding)
              from jsonb_populate_recordset(null::rowbell.plan_step, steps) s, coalesce(s.problem, s.broken) as reason
             where reason is not null) as p (object, name, reason, nth)
     where p.object = 'type' or p.nth <= 5);
begin
  if problems <> '{}' then
    raise exception 'rowbell: %', array_to_string(problems, '; ') using errcode = 'invalid_parameter_value';
  end if;
  return steps;
end $$;
