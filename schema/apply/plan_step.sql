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
-- JSON types.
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
     from jsonb_each(options) o where jsonb_typeof(o.value) is distinct from types ->> o.key;
end $$;

-- Refuses an object that another file manages, unless `adopt` is true. `manager` is the file that manages it now.
create or replace function rowbell.plan_check_manager(manager text, file text, adopt boolean) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.plan_refuse(
    case when manager <> file and not adopt
         then format('rowbell.yaml (name: %L) manages it: remove it there, and apply this one with adopt',
                     manager) end);
end $$;

-- Returns the step for an event type.
create or replace function rowbell.plan_type(step rowbell.plan_step, options jsonb) returns rowbell.plan_step
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  stored rowbell.event_types;
  before jsonb;
  after  jsonb;
begin
  perform rowbell.plan_check_keys(
    options, '{"description": "string", "webhook": "boolean", "schema": "object", "example": "object"}');
  after := '{"description": "", "webhook": false}' || options;
  perform rowbell.declare_type_check(step.name, after ->> 'description');
  perform rowbell.type_schema_check(after -> 'schema', after -> 'example');
  select * into stored from rowbell.event_types e where e.type = step.name;
  before := case when stored.id is not null
                 then jsonb_build_object('description', stored.description, 'webhook', stored.webhook)
                      || rowbell.type_schema_options(step.name) end;
  perform rowbell.plan_refuse(case
    when stored.published_id is not null then 'it is a row change of a published table: choose another name'
    when before <> after and not rowbell.may_manage(step.caller, stored.owner) then 'another role has declared it' end);
  step.action := case when stored.id is null then 'add' when before <> after then 'change' end;
  step.options := after;
  step.sets_schema := rowbell.options_differing(before, after) && '{schema,example}';
  step.changes := rowbell.plan_changes(before, case when stored.id is null then options else after end,
                                       '{schema,example}');
  step.effects := array(select 'wider access: its events may be sent to webhooks'
                         where not stored.webhook and after -> 'webhook' = 'true');
  return step;
end $$;
