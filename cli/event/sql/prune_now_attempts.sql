-- A step of pruning.
-- Parameters:
--   @retention_ms
-- One row: the number deleted. Locks: the rows it deletes. Index: attempts_time.
select rowbell.prune_attempts(@retention_ms::bigint);
