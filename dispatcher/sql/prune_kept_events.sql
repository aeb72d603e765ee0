-- One step of deleting the events that were kept beyond their retention, and are free now.
-- Parameters:
--   @retention_ms
-- Rows: 1: as in prune_events.sql. Locks and indexes: see schema/housekeeping/prune.sql.
select p.pruned, p.wait_ms from rowbell.prune_kept_events(@retention_ms::bigint) p;
