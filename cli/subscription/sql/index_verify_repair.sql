-- Queues the repair of documents.
-- Parameters:
--   @subscription
--   @table
--   @keys          NULL: all
-- Rows: 1. Locks: the rows it inserts.
select rowbell.repair_index(@subscription, @table, @keys::text[]);
