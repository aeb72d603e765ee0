-- Stops capturing a table.
-- Parameters:
--   @table
-- One row: was it published? Locks: ACCESS EXCLUSIVE on the table, briefly.
select rowbell.unpublish(@table::oid::regclass) as unpublished;
