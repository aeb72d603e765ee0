-- The checks of rowbell.doctor for timers, and for the owners of timers, types and subscriptions.

-- Returns the findings of rowbell.doctor about keys under which two roles of a team record the same type: one for
-- schedules and one for timers. Of the timers that are no schedules, it reads the next 100,000.
create or replace function rowbell.doctor_team_keys() returns setof rowbell.finding
language sql stable set search_path = pg_catalog, pg_temp
begin atomic
  with keyed as (
    select 'schedule' as kind, t.key, t.scope, t.type, t.owner from rowbell.timers t where t.cron is not null
    union all
    select 'timer', t.key, t.scope, t.type, t.owner
      from (select t.key, t.scope, t.type, t.owner, t.cron from rowbell.timers t order by t.due_second limit 100000) t
     where t.cron is null and t.key is not null),
  shared as materialized (
    select k.kind, k.key, k.scope, array_agg(k.owner) as owners
      from keyed k group by k.kind, k.key, k.scope, k.type having count(*) > 1),
  teams as materialized (
    select o.owner, rowbell.team_of(o.owner) as roles from (select distinct unnest(s.owners) as owner from shared s) o),
  doubled as (
    select s.kind, format('%L%s of %s', s.key, ' in scope ' || quote_literal(s.scope),
                          array_to_string((array_agg(quote_ident(t.owner) order by t.owner))[1:3], ' and ')) as words
      from shared s cross join unnest(s.owners) as o (owner) join teams t on t.owner = o.owner
     where t.roles && s.owners group by s.kind, s.key, s.scope, s.owners)
  select 'set by two roles', null, d.kind || 's',
         format('%s will fire twice, such as %s', count(*),
                array_to_string((array_agg(d.words order by d.words))[1:5], ', ')),
         rowbell.remedy_of(command => array[d.kind, 'list'])
    from doubled d group by d.kind;
end;

-- Returns the findings of rowbell.doctor about timers.
create or replace function rowbell.doctor_timers() returns setof rowbell.finding
language sql stable set search_path = pg_catalog, pg_temp
begin atomic
  with backlog as materialized (select * from rowbell.timer_backlog(100000))
  select 'backlog', null, 'timers', format('%s s overdue, %s due', b.oldest_due_seconds, b.due),
         rowbell.remedy_of(command => '{timer,list}', variant => 'timers')
    from backlog b where b.oldest_due_seconds > 60
  union all
  select 'timers cannot fire', null, 'timers',
         b.failing || ', the first because '
           || (select t.error from rowbell.timers t where t.error is not null order by t.planned_at limit 1),
         rowbell.remedy_of(command => '{timer,list,--failing}')
    from backlog b where b.failing > 0
  union all
  select * from rowbell.doctor_team_keys();
end;

-- The checks of rowbell.doctor for owners. Of the timers that are no schedules, it reads the next 100,000.
create or replace function rowbell.doctor_owners() returns setof rowbell.finding
language sql stable set search_path = pg_catalog, pg_temp
begin atomic
  with timer_owners as materialized (
    select t.owner from rowbell.timers t where t.cron is not null
    union
    (select t.owner from rowbell.timers t order by t.due_second limit 100000)),
  owned (kind, name, owner, effect) as (
    select 'subscription', s.name, s.owner, 'only operators may change it' from rowbell.subscriptions s
    union all
    select 'subscription', s.name, s.chosen_by, 'the worker gets no further private types'
      from rowbell.subscriptions s where s.chosen_by <> s.owner
    union all
    select distinct 'types', t.owner::text, t.owner, 'only operators may change them' from rowbell.event_types t
    union all
    select 'timers', t.owner::text, t.owner, 'its timers and schedules do not fire' from timer_owners t)
  select 'owner is gone', o.kind, o.name, format('role %I does not exist: %s', o.owner, o.effect),
         rowbell.remedy_of(sql => format('select rowbell.reassign_owned(%L, current_user)', o.owner))
    from owned o where not exists (select from pg_roles r where r.rolname = o.owner)
  union all
  select 'owner may not record', 'timers', t.owner::text, 'its timers and schedules do not fire',
         rowbell.remedy_of(sql => format('grant execute on function rowbell.record to %I', t.owner))
    from timer_owners t join pg_roles r on r.rolname = t.owner
   where not has_function_privilege(r.oid, 'rowbell.record(text, text, jsonb, text, bigint)'::text, 'execute');
end;
