-- The next timers, with the schedules among them.
-- Parameters: as in timer_filter.sql
-- Locks: none. Index: the index that serves the filter, or timers_due.
select t.id, t.planned_at, t.type, t.subject, t.scope, t.key, t.cron, t.error, t.file
  from rowbell.timers t
 where true
\ir timer_filter.sql
