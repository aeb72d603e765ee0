-- Adds and changes worker subscriptions (docs/workers.md). Their jobs are handled in worker_fetch.sql and worker_finish.sql.

-- Checks the changes of set_worker. Returns the problem, or NULL if they are valid.
create or replace function rowbell.worker_changes_problem(changes jsonb) returns text
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
declare
  columns constant jsonb := '{"types": "array", "scope": "string", "all_scopes": "boolean", "condition": "string",
                              "ordered": "boolean", "coalesce": "boolean"}';
  change  record;
  problem text;
begin
  if jsonb_typeof(changes) is distinct from 'object' then
    return 'options must be a JSON object';
  end if;
  for change in select * from jsonb_each(changes) loop
    problem := case
      when change.key in ('retry', 'max_in_flight', 'include', 'numbers', 'context') then
        rowbell.settings_problem(jsonb_strip_nulls(jsonb_build_object(change.key, change.value)))
      when not columns ? change.key then
        format('a worker has no option %L: options are coalesce, condition, context, include, max_in_flight, numbers, ordered, retry',
               left(change.key, 60))
      when jsonb_typeof(change.value) not in (columns ->> change.key, 'null') then
        format('%s must be a JSON %s', change.key, columns ->> change.key)
      when change.key = 'all_scopes' and change.value <> 'true' and changes ->> 'scope' is null then
        'all_scopes must be true: name the scope instead' end;
    exit when problem is not null;
  end loop;
  return problem;
end $$;

-- Returns the subscription with the changes applied, without storing it. Raises an error if they are invalid or forbidden.
create or replace function rowbell.worker_changed(caller name, worker rowbell.subscriptions, changes jsonb) returns rowbell.subscriptions
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  problem constant text := rowbell.worker_changes_problem(changes);
  refused rowbell.event_types;
begin
  if problem is not null then
    raise exception 'rowbell: %', problem using errcode = 'invalid_parameter_value';
  end if;
  if changes ? 'types' then
    worker.types := rowbell.call_texts(changes, 'types');
    perform rowbell.subscription_types_check(worker.types, 'worker');
  end if;
  if changes ?| '{scope,all_scopes}' then
    worker.scope := rowbell.subscription_scope(caller, changes ->> 'scope', (changes ->> 'all_scopes')::boolean);
  end if;
  if changes ?| '{types,scope,all_scopes}' then
    worker.chosen_by := case when not rowbell.is_operator(caller) then caller end;
    -- A pattern that begins with * means the types that are allowed.
    select * into refused from rowbell.event_types t
     where not t.webhook and not starts_with(t.type, 'rowbell.') and not rowbell.worker_may_get(worker.chosen_by, t)
       and exists (select from unnest(worker.types) as p where not starts_with(p, '*') and rowbell.type_matches(p, t.type)) limit 1;
    if found then
      raise exception 'rowbell: events of type % are private to role %', quote_literal(refused.type), quote_ident(refused.owner)
        using errcode = 'insufficient_privilege',
              hint = 'Ask a member of that role or an operator to set the types and the scope, and to give the subscription to you.';
    end if;
  end if;
  if changes ? 'condition' then
    worker.condition := rowbell.condition_check(changes ->> 'condition');
  end if;
  worker.ordered := coalesce(changes -> 'ordered' = 'true', worker.ordered, false);
  worker."coalesce" := coalesce(changes -> 'coalesce' = 'true', worker."coalesce", false);
  worker.settings := jsonb_strip_nulls(
    coalesce(worker.settings, '{}') || (changes - '{types,scope,all_scopes,condition,ordered,coalesce}'::text[]));
  return worker;
end $$;

-- Adds the slots that max_in_flight needs. Existing slots are not touched, because workers may have locked them.
create or replace function rowbell.worker_slots_add(worker rowbell.subscriptions) returns void
language sql set search_path = pg_catalog, pg_temp
begin atomic
  insert into rowbell.worker_slots (subscription_id, slot)
  select (worker).id, generate_series(coalesce(max(k.slot), 0) + 1, ((worker).settings -> 'max_in_flight')::int)
    from rowbell.worker_slots k where k.subscription_id = (worker).id;
end;

-- PUBLIC
-- Adds a worker subscription that the caller owns, and returns its id. `scope` and `all_scopes` are as in add_webhook. `options` takes
-- ordered, coalesce and backfill (booleans), condition (a jsonpath), retry (delays in milliseconds), max_in_flight (for all workers together),
-- and include, numbers and context (docs/row-values.md).
create or replace function rowbell.add_worker(name text, types text[], scope text default null, options jsonb default '{}',
                                             all_scopes boolean default false) returns int
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  answer jsonb;
begin
  insert into rowbell.calls (name, arguments)
    values ('add_worker', jsonb_build_object('name', name, 'types', types, 'scope', scope, 'options', coalesce(options, '{}'),
                                             'all_scopes', all_scopes)) returning result into answer;
  return answer::int;
end $$;

create or replace function rowbell.add_worker_as(caller name, arguments jsonb) returns jsonb
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  name    constant text := arguments ->> 'name';
  routing constant jsonb := jsonb_build_object('types', arguments -> 'types', 'scope', arguments -> 'scope')
                            || case when arguments -> 'all_scopes' = 'true' then '{"all_scopes": true}'::jsonb else '{}' end;
  worker  rowbell.subscriptions;
begin
  if arguments -> 'options' ?| '{types,scope,all_scopes}' then
    raise exception 'rowbell.add_worker: types, scope and all_scopes are arguments, not options' using errcode = 'invalid_parameter_value';
  end if;
  worker := rowbell.worker_changed(caller, worker, (arguments -> 'options' || routing) - 'backfill');
  perform rowbell.owner_limit_check(caller);
  insert into rowbell.subscriptions as s (name, kind, types, scope, condition, ordered, "coalesce", settings, owner, chosen_by)
    values (name, 'worker', worker.types, worker.scope, worker.condition, worker.ordered, worker."coalesce", worker.settings, caller,
            worker.chosen_by)
    returning s.* into worker;
  insert into rowbell.subscription_state (subscription_id) values (worker.id);
  perform rowbell.worker_slots_add(worker);
  perform rowbell.values_check(caller, null, worker.id);
  perform rowbell.backfill_start(caller, worker.id, null, null) where rowbell.backfill_wanted(arguments -> 'options');
  return to_jsonb(worker.id);
exception
  when unique_violation then
    raise exception 'rowbell.add_worker: there is a subscription named % already', quote_literal(name) using errcode = 'duplicate_object';
  when check_violation or not_null_violation then
    raise exception 'rowbell.add_worker: % cannot be a name: letters, digits, . _ -, at most 100', quote_nullable(left(name, 200))
      using errcode = 'invalid_parameter_value';
end $$;

-- PUBLIC
-- Changes one of the caller's worker subscriptions. Takes the options of add_worker except backfill, and types (array), scope and all_scopes. A null
-- value restores the default. Returns false if the caller has no such subscription.
create or replace function rowbell.set_worker(name text, changes jsonb) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  answer jsonb;
begin
  insert into rowbell.calls (name, arguments)
    values ('set_worker', jsonb_build_object('name', name, 'changes', changes)) returning result into answer;
  return answer::boolean;
end $$;

create or replace function rowbell.set_worker_as(caller name, arguments jsonb) returns jsonb
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  was    constant rowbell.subscriptions := rowbell.subscription_find(caller, arguments ->> 'name', true);
  worker rowbell.subscriptions := was;
begin
  if worker.kind is distinct from 'worker' then
    return to_jsonb(false);
  end if;
  worker := rowbell.worker_changed(caller, worker, arguments -> 'changes');
  update rowbell.subscriptions s
     set types = worker.types, scope = worker.scope, chosen_by = worker.chosen_by, condition = worker.condition,
         ordered = worker.ordered, "coalesce" = worker."coalesce", settings = worker.settings
   where s.id = worker.id;
  perform rowbell.worker_slots_add(worker);
  perform rowbell.values_check(caller, was, worker.id);
  return to_jsonb(true);
end $$;
