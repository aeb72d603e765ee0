-- The samples of the last @period_ms milliseconds, up to an hour.
-- Parameters:
--   @period_ms
-- Rows: about 60, oldest first.
-- age_seconds lets a client ignore its own clock. Locks: none. Index: history_pkey.
select h.sampled_at, extract(epoch from now() - h.sampled_at)::int as age_seconds,
       h.oldest_due_seconds, h.failing, h.backlog, h.delivered, h.failed, h.p99_ms, h.events_per_second
  from rowbell.history h
 where h.sampled_at between now() - @period_ms::bigint * interval '1 millisecond' and now()
 order by h.sampled_at;
