-- One step of a round through the due timers.
-- Parameters: $1 lowest, $2 highest, $3 resume, $4 most, as for rowbell.timers_step.
-- Rows: 1: the result of rowbell.timers_step, the time in seconds since 1970, and the step's duration.
-- Locks: the timers that it fires, FOR UPDATE SKIP LOCKED. Index: timers_due, timers_turn, timers_pkey.
select s.fired, s.failed, s.error, s.resume_at, s.first_second, s.seek_ms, s.entries,
       date_part('epoch', now()) as now,
       date_part('epoch', clock_timestamp() - statement_timestamp()) * 1000 as work_ms
  from rowbell.timers_step($1::bigint, $2::bigint, $3::bigint, $4::int) s
