-- A step of pruning; never the newest entry.
-- Parameters:
--   @retention_ms
-- One row: the number deleted. Locks: the rows it deletes. Index: stream_log_pkey.
select rowbell.prune_stream_log(@retention_ms::bigint);
