-- One step of deleting expired events. It also renews the forecast of the table's size.
-- Parameters:
--   @retention_ms
-- Rows: 1: the number of deleted rows, the milliseconds until the next step (NULL: at the end). Locks and indexes: see
-- schema/housekeeping/prune.sql.
select p.pruned, p.wait_ms
  from rowbell.prune_expired_events(@retention_ms::bigint) p,
       rowbell.sample_growth('events', @retention_ms::bigint);
