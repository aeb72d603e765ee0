-- One timer or schedule.
-- Parameters:
--   @id
-- Rows: one or none. Locks: none. Index: timers_pkey.
select t.id, t.planned_at, t.type, t.subject, t.scope, t.key, t.owner, t.data,
       t.cron, t.zone, t.catch_up, case when t.cron is not null then t.latest_only end as latest_only,
       t.file, t.created_at, t.error,
       case when t.error is not null then t.due_at end as next_try_at, t.last_run_at,
       (select e.seq from rowbell.events e where e.seq = t.last_seq) as last_event
  from rowbell.timers t where t.id = @id::uuid;
