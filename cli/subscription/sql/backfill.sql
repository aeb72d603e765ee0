-- Starts a backfill.
-- Parameters:
--   @subscription
--   @table         or NULL
--   @rate          or NULL
-- One row: the number of tables.
-- Locks: the subscription, and the rows it inserts.
select rowbell.backfill(@subscription, @table, @rate::float8) as tables;
