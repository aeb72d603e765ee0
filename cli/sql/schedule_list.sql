-- The schedules, by their next time.
-- Parameters: as in timer_filter.sql
-- Locks: none. Index: timers_schedules.
select t.key as name, t.cron, t.zone, t.planned_at, t.type, t.scope, t.owner, t.error, t.id, t.file, t.last_run_at,
       (select e.seq from rowbell.events e where e.seq = t.last_seq) as last_event
  from rowbell.timers t
 where t.cron is not null
\ir timer_filter.sql
