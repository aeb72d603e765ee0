-- The gauges of timers. They count at most 10,000 each.
-- Parameters:
--   @since  the first second to count, since 1970
-- Rows: one: due, oldest_due_seconds, failing. Locks: none. Index: timers_due, timers_failing.
select b.due, b.oldest_due_seconds, b.failing from rowbell.timer_backlog(10000, to_timestamp(@since::bigint)) b
