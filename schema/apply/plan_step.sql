-- A plan is a JSON array of steps. A step has:
--   action   add, change, replace, remove; keep: it would be removed with prune; none: it is not shown, because only
--            rowbell.managed changes, or a table gets the triggers that an upgrade could not create
--   object   table, type, subscription or schedule
--   name     its name; entry: the key of the document that asks for it
--   changes  one line for each option; effects: what else happens
--   problem  why it cannot be applied
--   options  what rowbell.apply passes on. It has only what the caller gave: nothing that is stored
--   stored_name, rotation, owner  a subscription's present name, the secret to rotate to, and its new owner
--   seals    the caller will pass sealed secrets in place of the stand-ins
--   denied   why the caller, who may plan it, cannot apply it
--   locks    a table needs new triggers; published: the id of a dropped table's publication
--   leaves   a table's present name, if its events change so that subscriptions must follow; together: plan_order.sql
--   sets_schema  a type's schema or example changes
--   caller   the role that plans, in a rehearsal

-- Returns an error as the problem of a step.
create or replace function rowbell.plan_problem(message text, hint text) returns text
language sql stable
return concat_ws(': ', regexp_replace(message, '^rowbell[a-z_.]*: ', ''), nullif(hint, ''));

-- Returns the step that removes what a file no longer has, or without `prune` the one that keeps it.
create or replace function rowbell.plan_pruned(step jsonb, prune boolean) returns jsonb
language sql immutable
return case when prune then step
            else step - 'denied'
                 || '{"action": "keep", "effects": ["the file no longer has it: prune removes it"]}' end;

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

-- Returns the step for an event type, or NULL if the type is already declared with these options.
create or replace function rowbell.plan_type(caller name, type text, options jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  stored rowbell.event_types;
  before jsonb;
  after  jsonb;
begin
  perform rowbell.plan_check_keys(
    options, '{"description": "string", "webhook": "boolean", "schema": "object", "example": "object"}');
  after := '{"description": "", "webhook": false}' || options;
  perform rowbell.declare_type_check(type, after ->> 'description');
  perform rowbell.type_schema_check(after -> 'schema', after -> 'example');
  select * into stored from rowbell.event_types e where e.type = plan_type.type;
  before := case when stored.id is not null
                 then jsonb_build_object('description', stored.description, 'webhook', stored.webhook)
                      || rowbell.type_schema_options(type) end;
  perform rowbell.plan_refuse(case
    when stored.published_id is not null then 'it is a row change of a published table: choose another name'
    when before <> after and not rowbell.may_manage(caller, stored.owner) then 'another role has declared it' end);
  return case when before is distinct from after then jsonb_build_object(
    'action', case when stored.id is null then 'add' else 'change' end, 'options', after,
    'changes', rowbell.plan_changes(before, case when stored.id is null then options else after end,
                                    '{schema,example}'),
    'sets_schema', (before -> 'schema', before -> 'example') is distinct from (after -> 'schema', after -> 'example'),
    'effects', array(select 'wider access: its events may be sent to webhooks'
                      where not stored.webhook and after -> 'webhook' = 'true')) end;
end $$;

-- Returns a new ticket of the role for which a step is carried out.
create or replace function rowbell.step_ticket(step jsonb) returns text
language sql
return rowbell.ticket_of(coalesce(step ->> 'caller', current_user)::name);
