-- A step of pruning.
-- Parameters:
--   @retention_ms
--   @last_seq      the seq to begin after
-- One row: the number deleted, the last seq scanned (NULL: finished).
-- Locks: the rows it deletes. Indexes: events_pkey, jobs_waiting_event, jobs_pkey.
select p.pruned, p.last_seq from rowbell.prune_events(@retention_ms::bigint, @last_seq::bigint) as p;
