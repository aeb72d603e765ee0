-- One step of deleting expired entries of the stream log. It also renews the forecast of the table's size.
-- Parameters:
--   @retention_ms
-- Rows: 1: the number of deleted rows.
select rowbell.prune_stream_log(@retention_ms::bigint) from rowbell.sample_growth('stream_log', @retention_ms::bigint);
