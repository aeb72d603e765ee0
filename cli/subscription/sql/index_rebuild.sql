-- Queues the rebuild of an index.
-- Parameters:
--   @subscription
-- Rows: one for each table: table, and the seq of the rebuild's event.
-- Locks: the rows it inserts.
select r.name as "table", r.event from rowbell.rebuild_index(@subscription) as r;
