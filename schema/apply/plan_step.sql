-- A plan is a list of rows of the type rowbell.plan_step (schema/tables.sql).
--
-- The function for each kind of object gets a new step and the object's entry, and returns the step filled in. It
-- leaves `action` NULL if there is nothing to do, and raises an error if the entry cannot be applied. The action `none`
-- only changes rowbell.managed, or gives a table the triggers that an upgrade could not create.

-- Returns a step that only says what it is about.
create or replace function rowbell.plan_step_new(
  caller name, file text, object text, entry text, relation oid default null, out step rowbell.plan_step)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  select caller, file, object, entry, relation, coalesce(relation::regclass::text, entry),
         '{}'::text[], '{}'::text[]
    into step.caller, step.file, step.object, step.entry, step.relation, step.name, step.changes, step.effects;
end $$;

-- Returns an error as the problem of a step.
create or replace function rowbell.plan_problem(message text, hint text) returns text
language sql stable
return concat_ws(': ', regexp_replace(message, '^rowbell[a-z_.]*: ', ''), nullif(hint, ''));

-- Returns one line for each option that differs. The values of the options in `hidden` are not shown.
create or replace function rowbell.plan_changes(before jsonb, after jsonb, hidden text[] default '{}') returns text[]
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
begin
  return array(
    select format('%s: %s', k, case
             when k = any (hidden) then
               case when before -> k is null then 'set' when after -> k is null then 'removed' else 'changed' end
             when before is null then (after -> k)::text
             else format('%s -> %s', coalesce((before -> k)::text, 'default'),
                                     coalesce((after -> k)::text, 'default')) end)
      from unnest(rowbell.options_differing(before, after)) k);
end $$;

-- Raises the problem, if there is one. It is volatile, or the planner would call it early.
create or replace function rowbell.plan_refuse(problem text) returns void
language plpgsql strict set search_path = pg_catalog, pg_temp as $$
begin
  raise exception '%', problem using errcode = 'invalid_parameter_value';
end $$;

-- Refuses options that are no JSON object, or that have an unknown key or a value of another type. `types` maps keys to
-- JSON types, such as "string" or "boolean or object".
create or replace function rowbell.plan_check_keys(options jsonb, types jsonb) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if jsonb_typeof(options) is distinct from 'object' then
    perform rowbell.plan_refuse('expected a JSON object');
  end if;
  perform rowbell.plan_refuse(case
            when types ? o.key then format('%s must be a JSON %s', o.key, types ->> o.key)
            else format('there is no key %L: the nearest is %s', left(o.key, 60),
                        (select k from jsonb_object_keys(types) k
                          order by rowbell.text_similarity(k, left(o.key, 60)) desc, k limit 1)) end)
     from jsonb_each(options) o
    where array_position(string_to_array(types ->> o.key, ' or '), jsonb_typeof(o.value)) is null;
end $$;

-- Refuses an object that another file manages, unless `adopt` is true. `manager` is the file that manages it now.
create or replace function rowbell.plan_check_manager(manager text, file text, adopt boolean) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.plan_refuse(
    case when manager <> file and not adopt
         then format('rowbell.yaml (name: %L) manages it: apply this one with adopt, and then remove it there',
                     manager) end);
end $$;
