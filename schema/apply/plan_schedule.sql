-- The schedules of a document: their declared form, their step of a plan, and how it is applied.

-- Returns the options of a schedule for a document. Defaults are left out, so that equal schedules have equal options.
create or replace function rowbell.schedule_declared(timer rowbell.timers) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return jsonb_strip_nulls(jsonb_build_object(
           'cron', timer.cron, 'zone', nullif(timer.zone, 'UTC'), 'type', timer.type,
           'subject', nullif(timer.subject, timer.key), 'scope', timer.scope, 'catch_up', nullif(timer.catch_up, 1),
           'latest_only', nullif(timer.latest_only, false)))
         || case when timer.data = '{}' then '{}' else jsonb_build_object('data', timer.data) end;
end $$;

-- Returns the caller's schedules. If the export of a file leaves one out, `omission` says as what. A file has at most
-- 100 levels (cli/apply/yaml_tree.h), and the data is at the fourth.
create or replace function rowbell.export_schedule_choice(caller name, file text)
returns table (timer rowbell.timers, omission text)
language sql stable
begin atomic
  select s.timer, coalesce(s.omission, case when row_number() over namesakes > 1
                                            then 'schedules whose name another exported schedule has' end)
    from (select t as timer, case
                   when t.file <> export_schedule_choice.file then format('schedules of the file %s', to_json(t.file))
                   when t.file is null and t.scope is not null then 'schedules of tenants'
                   when t.data @? 'strict $.**{97}' then 'schedules whose data has more than 96 levels' end as omission
            from rowbell.timers t where t.cron is not null and rowbell.may_manage(caller, t.owner)) s
  window namesakes as (partition by (s.timer).key, s.omission
                       order by (s.timer).file is null, (s.timer).owner <> caller, (s.timer).owner);
end;

-- Returns the section `schedules` of an export.
create or replace function rowbell.export_schedules(caller name, file text) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return (select coalesce(jsonb_object_agg((s.timer).key, rowbell.schedule_declared(s.timer)
                   || jsonb_strip_nulls(jsonb_build_object('owner', nullif((s.timer).owner, caller)))), '{}')
            from rowbell.export_schedule_choice(caller, file) s where s.omission is null);
end $$;

-- True if an entry without an owner may stand for this schedule. Any role can give its file and its schedule any name.
-- So the right to manage a schedule is not enough: a stranger would come to own what an administrator applies.
create or replace function rowbell.schedule_is_meant(caller name, stored rowbell.timers, wanted rowbell.timers)
returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if to_regrole(quote_ident(stored.owner)) is null then
    return true;
  end if;
  return rowbell.is_operator(stored.owner)
      or rowbell.schedule_declared(stored) = rowbell.schedule_declared(wanted)
      or exists (select from rowbell.event_types t where t.type = wanted.type and t.owner = stored.owner)
      or rowbell.acts_as(caller, stored.owner) and not (select r.rolsuper from pg_roles r where r.rolname = caller);
end $$;

-- Returns the step for a schedule. Its type may be one that `document` has yet to declare.
create or replace function rowbell.plan_schedule(step rowbell.plan_step, options jsonb, document jsonb, adopt boolean)
returns rowbell.plan_step
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  caller constant name := step.caller;
  stored rowbell.timers;
  wanted rowbell.timers;
begin
  perform rowbell.plan_check_keys(options, '{
    "cron": "string", "type": "string", "zone": "string", "data": "object", "scope": "string", "subject": "string",
    "catch_up": "number", "owner": "string", "latest_only": "boolean", "remove": "boolean"}');
  if options -> 'remove' = 'true' then
    wanted.scope := rowbell.scope_named(options ->> 'scope');
  else
    perform rowbell.plan_refuse('a schedule needs the keys cron and type') where not options ?& '{cron,type}'::text[];
    wanted := rowbell.schedule_read(
      step.name, options ->> 'cron', options ->> 'type', coalesce(options ->> 'zone', 'UTC'), options -> 'data',
      options ->> 'scope', options ->> 'subject', (options ->> 'catch_up')::int);
    wanted.latest_only := options -> 'latest_only' = 'true';
  end if;
  select * into stored from rowbell.timers t
   where t.key = step.name and rowbell.may_manage(caller, t.owner)
     and (t.file = step.file or t.scope is not distinct from wanted.scope
                                and (t.owner = coalesce(options ->> 'owner', caller)
                                     or not options ? 'owner' and t.cron is not null))
     and (options ? 'owner' or options -> 'remove' = 'true' and (t.file is not null or t.owner = caller)
          or rowbell.schedule_is_meant(caller, t, wanted))
   order by t.file = step.file desc nulls last, t.owner <> coalesce(options ->> 'owner', caller), t.owner <> caller
   limit 1;
  perform rowbell.plan_refuse('a timer has this key: choose another name')
    where stored.id is not null and stored.cron is null;
  perform rowbell.plan_check_manager(stored.file, step.file, adopt);
  if options -> 'remove' = 'true' then
    step.action := case when stored.id is not null then 'remove' end;
    step.timer := stored.id;
    return step;
  end if;

  wanted.owner := coalesce(options ->> 'owner', stored.owner, caller);
  perform rowbell.record_check_data('rowbell', wanted.type, wanted.data)   -- before the changes print it
    where wanted.data is distinct from stored.data;
  step.options := options || jsonb_build_object('owner', wanted.owner);
  step.changes := rowbell.plan_changes(
    case when stored.id is not null
         then rowbell.schedule_declared(stored) || jsonb_build_object('owner', stored.owner) end,
    rowbell.schedule_declared(wanted) || jsonb_build_object('owner', wanted.owner));
  if step.changes = '{}' then
    step.action := case when stored.file is distinct from step.file then 'none' end;
    return step;
  end if;

  perform rowbell.acts_as_check('rowbell.add_schedule', caller, wanted.owner, 'the schedule will fire');
  perform rowbell.timer_check_owner('rowbell', wanted.owner);
  if exists (select from rowbell.event_types t where t.type = wanted.type) then
    perform rowbell.record_check('rowbell', wanted.type, wanted.subject,
                                 rowbell.schedule_data(wanted.data, now(), now()));
  elsif document #> array['types', wanted.type] is null then
    perform rowbell.plan_refuse(format('the type %L is not declared: add it to types', wanted.type));
  end if;
  step.action := case when stored.id is null then 'add' else 'change' end;
  step.timer := case when (stored.owner, stored.scope) is distinct from (wanted.owner, wanted.scope) then stored.id end;
  step.effects := array(
    select format('it fires at %s, ... in %s',
                  string_agg(to_char(t at time zone wanted.zone, 'YYYY-MM-DD HH24:MI'), ', ' order by t), wanted.zone)
      from unnest(rowbell.cron_search(wanted.cron, wanted.zone, now(), 1, 3)) t)
    || array(select 'another role already has this name, so both will fire'
              where rowbell.timer_team_warning(wanted.owner, step.name, wanted.scope, step.timer) is not null);
  return step;
end $$;
