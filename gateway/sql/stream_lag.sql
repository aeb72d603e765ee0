-- How far the stream is behind (schema/status/stream_lag.sql).
-- Parameters:
--   @at_most  seconds, or NULL
-- Rows: one, with the seconds or NULL.
-- Locks: none. Index: events_claim, jobs_pkey, events_pkey, due_roots_time.
select rowbell.stream_lag(@at_most::float8);
