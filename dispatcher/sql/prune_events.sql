-- One step of deleting expired events. It also renews the forecast of the table's size.
-- Parameters:
--   @retention_ms
--   @after_seq
-- Rows: 1: the number of deleted rows, the last seq read (NULL: at the end). Locks and indexes: see
-- schema/housekeeping/prune.sql.
select p.pruned, p.last_seq
  from rowbell.prune_events(@retention_ms::bigint, @after_seq::bigint) p,
       rowbell.sample_growth('events', @retention_ms::bigint);
