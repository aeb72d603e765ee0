-- Cancels a backfill.
-- Parameters:
--   @subscription
--   @table         or NULL
-- One row: whether one was under way. Locks: the subscription and its walks.
select rowbell.cancel_backfill(@subscription, @table) > 0 as changed;
