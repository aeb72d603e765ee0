-- Compares a document with the database and its catalog. It writes nothing, and locks no table of the application.
-- plan_rehearsal.sql then tries the steps out.

-- Returns the step for one object, or NULL if there is nothing to do. If a check raises an error, the message becomes
-- the step's problem.
create or replace function rowbell.plan_one(
  caller name, file text, object text, entry text, relation oid, options jsonb, prune boolean, adopt boolean)
returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  about constant jsonb := jsonb_build_object(
    'object', object, 'entry', entry, 'name', coalesce(relation::regclass::text, entry),
    'relation', relation::bigint, 'changes', '[]'::jsonb, 'effects', '[]'::jsonb);
  hint  text;
begin
  return about || case object
    when 'table' then rowbell.plan_table(caller, file, relation, options - 'exclude', prune, adopt)
    when 'type' then rowbell.plan_type(caller, entry, options)
    when 'schedule' then rowbell.plan_schedule(caller, file, entry, options, adopt)
    else rowbell.plan_subscription(caller, file, entry, options, prune is true, adopt) end;
exception when data_exception or syntax_error_or_access_rule_violation or program_limit_exceeded
               or feature_not_supported or integrity_constraint_violation then
  get stacked diagnostics hint = pg_exception_hint;
  return about || jsonb_build_object('problem', rowbell.plan_problem(sqlerrm, hint));
end $$;

-- Returns the steps of a plan, in the order in which they are applied.
-- prune: with NULL, the function does not even look for what the document has dropped.
create or replace function rowbell.plan_steps(
  document jsonb, prune boolean, adopt boolean, schemas name[] default current_schemas(false),
  ticket text default rowbell.caller_ticket())
returns jsonb
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set jit = off set client_min_messages = error set plan_cache_mode = force_generic_plan as $$
declare
  caller constant name := rowbell.caller_of(ticket);
  manager text;
  steps  jsonb[] := '{}'::jsonb[];
  chosen oid[] := '{}'::oid[];
  item   record;
begin
  document := document - 'name' || jsonb_strip_nulls(jsonb_build_object('name', document -> 'name'));
  perform rowbell.plan_check_keys(
    document,
    '{"name": "string", "tables": "object", "types": "object", "subscriptions": "object", "schedules": "object"}');
  manager := coalesce(document ->> 'name', 'default');
  adopt := coalesce(adopt, false);
  perform rowbell.plan_refuse('the name of a file has 1 to 100 characters') where length(manager) not between 1 and 100;

  document := document || jsonb_build_object(
    'subscriptions', rowbell.plan_renames_undone(caller, manager, coalesce(document -> 'subscriptions', '{}')));

  steps := array(select rowbell.plan_one(caller, manager, 'type', t.key, null, t.value, prune, adopt)
                   from jsonb_each(document -> 'types') t order by t.key);
  for item in
      select c.relation, c.problem, min(c.entry) as entry, max(c.entry) as other,
             count(distinct (document -> 'tables' -> c.entry) - 'exclude')
               filter (where c.problem is null) > 1 as differs
        from (select k.*, rank() over (partition by k.relation order by k.by_name desc) as rank
                from rowbell.plan_tables_chosen(document -> 'tables', schemas) k) c
       where c.rank = 1 or c.problem is not null
       group by c.relation, c.problem, case when c.relation is null then c.entry end
       order by c.relation::regclass::text loop
    chosen := chosen || item.relation;
    steps := steps || case
      when item.problem is not null or item.differs then jsonb_build_object(
        'object', 'table', 'entry', item.entry, 'name', coalesce(item.relation::regclass::text, item.entry),
        'problem', coalesce(item.problem,
                            format('%s and %s give it different options: exclude it from one', item.entry, item.other)))
      else rowbell.plan_one(caller, manager, 'table', item.entry, item.relation,
                            document -> 'tables' -> item.entry, prune, adopt) end;
  end loop;
  steps := steps || rowbell.plan_dropped_tables(caller, manager, document -> 'tables', steps, prune, schemas);
  steps := steps || array(select rowbell.plan_one(caller, manager, 'subscription', s.key, null, s.value, prune, adopt)
                            from jsonb_each(document -> 'subscriptions') s order by s.key);
  steps := steps || array(
    select p.step - case when p.step ? 'missing_type' and document -> 'types' ? (s.value ->> 'type')
                         then 'problem' else '' end
      from jsonb_each(document -> 'schedules') s,
           rowbell.plan_one(caller, manager, 'schedule', s.key, null, s.value, prune, adopt) as p (step)
     order by s.key);

  for item in
      -- A table that was made again has no triggers, so it is only a candidate.
      select 'table' as object, null as name, c.relation, '{}'::jsonb as options
        from rowbell.published p cross join rowbell.published_candidates(p) c
       where prune is not null and p.id in (select m.published_id from rowbell.managed m where m.file = manager)
         and case when c.relation = any (chosen) then false else (rowbell.published_of(c.relation)).id = p.id end
         and (rowbell.is_operator(caller) or rowbell.owns(caller, c.relation))
      union all
      select 'subscription', s.name, null, '{}' from rowbell.subscriptions s
       where prune is not null and s.id in (select m.subscription_id from rowbell.managed m where m.file = manager)
         and rowbell.may_manage(caller, s.owner)
         and s.name not in (select n
                              from jsonb_each(document -> 'subscriptions') d,
                                   unnest(array[d.key, d.value ->> 'renamed_from']) n
                             where n is not null)
      union all
      select 'schedule', t.key, null, jsonb_build_object('owner', t.owner) from rowbell.timers t
       where prune is not null and t.cron is not null and t.file = manager and rowbell.may_manage(caller, t.owner)
         and (document -> 'schedules' ? t.key) is not true
       order by 1, 2, 3 loop
    steps := steps || rowbell.plan_pruned(
      rowbell.plan_one(caller, manager, item.object, item.name, item.relation, item.options || '{"remove": true}',
                       prune, adopt),
      prune);
  end loop;

  return (select rowbell.plan_ordered(
                   jsonb_agg(rowbell.plan_with_neighbours(caller, s.step, document -> 'subscriptions')
                             || jsonb_strip_nulls(jsonb_build_object('problem', s.clash)) order by s.place))
            from (select u.step, u.place, case
                           when count(u.step ->> 'unique_name') over (partition by u.step ->> 'unique_name') > 1
                           then format('another table would also have the name %L: '
                                       'give each a name, or both schema_scope', u.step ->> 'unique_name')
                           when count(u.step ->> 'stored_name') over (partition by u.step ->> 'stored_name') > 1
                           then format('two entries stand for the subscription %s', u.step ->> 'stored_name')
                         end as clash
                    from unnest(steps) with ordinality as u (step, place) where u.step is not null) s);
end $$;

-- Returns the steps unchanged if none has a problem. Otherwise it raises an error that names the first five problems.
create or replace function rowbell.plan_checked(steps jsonb) returns jsonb
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
declare
  problems constant text := (select string_agg(format('%s %s: %s', s ->> 'object', s ->> 'name', s ->> 'problem'), '; ')
                               from (select s from jsonb_array_elements(steps) s where s ? 'problem' limit 5) few);
begin
  if problems is not null then
    raise exception 'rowbell: %', problems using errcode = 'invalid_parameter_value';
  end if;
  return steps;
end $$;
