-- One step of a round through the due timers.
-- Parameters and the one row: see rowbell.fire_timers; work_ms is its duration.
-- Locks: the timers that it fires, FOR UPDATE SKIP LOCKED. Index: timers_due, timers_turn, timers_pkey.
select f.fired, f.failed, f.error, f.resume_at, f.settled, f.seek_ms, f.wait_ms,
       date_part('epoch', clock_timestamp() - statement_timestamp()) * 1000 as work_ms
  from rowbell.fire_timers($1::timestamptz, $2::timestamptz, $3::int) f
