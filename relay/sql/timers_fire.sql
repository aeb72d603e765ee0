-- One step of a round through the due timers.
-- Parameters:
--   @lowest   see rowbell.timers_step for all five
--   @highest
--   @resume
--   @most
--   @thorough
-- Rows: 1: the result of rowbell.timers_step, the time in seconds since 1970, and the step's duration. Locks: the
-- timers that it fires, FOR UPDATE SKIP LOCKED. Index: timers_due, timers_turn, timers_pkey.
select s.fired, s.failed, s.error, s.resume_at, s.first_second, s.seek_ms, s.entries,
       date_part('epoch', now()) as now,
       date_part('epoch', clock_timestamp() - statement_timestamp()) * 1000 as work_ms
  from rowbell.timers_step(@lowest::bigint, @highest::bigint, @resume::bigint, @most::int, @thorough::boolean) s
