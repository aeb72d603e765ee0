-- The samples of the last @period_ms milliseconds, merged into 60 equal steps.
-- Gauges and p99 take the worst sample, and rates the mean.
-- Parameters:
--   @period_ms
-- Rows: as history.sql, one for each step that has a sample; the time is the step's end.
-- Locks: none. Index: history_pkey.
with span as (
  select @period_ms::bigint / 60000.0 as step_seconds
)
select now() - m.age_seconds * interval '1 second' as sampled_at, m.*
  from (select (floor(extract(epoch from now() - h.sampled_at) / s.step_seconds) * s.step_seconds)::int as age_seconds,
               max(h.oldest_due_seconds) as oldest_due_seconds, max(h.failing) as failing, max(h.backlog) as backlog,
               round(avg(h.delivered), 2)::float8 as delivered, round(avg(h.failed), 2)::float8 as failed,
               max(h.p99_ms) as p99_ms,
               round(avg(h.events_per_second)::numeric, 2)::float8 as events_per_second
          from span s, rowbell.history h
         where h.sampled_at > now() - @period_ms * interval '1 millisecond' and h.sampled_at <= now()
         group by 1) m
 order by m.age_seconds desc;
