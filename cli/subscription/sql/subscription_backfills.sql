-- The last backfill of each table of a subscription. The walks of an index are rebuilds, so it has no rows.
-- Parameters:
--   @name
-- Locks: none. Index: subscriptions_name_key.
select p.table_name as "table", p.state, p.sent, p.skipped, p.rows_read, p.rows_expected, p.updated_at, p.detail
  from rowbell.subscriptions s cross join rowbell.backfill_progress(s.id) p
 where s.name = @name and s.kind <> 'index';
