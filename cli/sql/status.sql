-- The installation at a glance. One row; counts are lower bounds from 100,000. Locks: none.
select greatest(e.oldest_due_seconds::bigint, j.oldest_due_seconds, t.oldest_due_seconds, 0) as oldest_due_seconds,
       j.failing as subscriptions_failing,
       e.pending as events_pending, e.oldest_due_seconds as events_oldest_age_seconds, e.retrying as events_retrying,
       e.poisoned as events_poisoned,
       j.ready as jobs_open, j.waiting as jobs_waiting, j.held as jobs_held, j.poisoned as jobs_poisoned,
       t.due as timers_due, t.oldest_due_seconds as timers_overdue_seconds, t.failing as timers_failing,
       (select s.state from rowbell.streams s where s.id = 1) as stream,
       coalesce((select l.position from rowbell.stream_log l where l.stream_id = 1 order by l.position desc limit 1),
                (select s.off_position from rowbell.streams s where s.id = 1)) as stream_position,
       (select max(m.version) from rowbell.migrations m) as schema_version,
       (select sum(coalesce(z.expected_bytes, z.bytes))::bigint from rowbell.table_sizes() z
        having count(z.expected_bytes) > 0) as expected_bytes,
       rowbell.environment_mark() as environment
  from rowbell.event_backlog(100000) e, rowbell.timer_backlog(100000) t,
       (select sum(b.ready) as ready, sum(b.waiting) as waiting, sum(b.held) as held, sum(b.poisoned) as poisoned,
               sum(b.failing) as failing, max(b.oldest_due_seconds) as oldest_due_seconds
          from rowbell.lane_backlog(100000) b) j;
