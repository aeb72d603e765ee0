-- The last backfill of each table.
-- Parameters:
--   @subscription
-- Rows: as in rowbell.backfill_status. Locks: none.
select b.table_name as "table", b.state, b.sent, b.skipped, b.rows_read, b.rows_expected,
       b.started_at, b.updated_at, b.detail
  from rowbell.backfill_status(@subscription) b;
