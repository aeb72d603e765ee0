-- Captures a table.
-- Parameters:
--   @table
--   @options
--   @allows_deletes
-- One row: whether anything changed.
-- Locks: SHARE ROW EXCLUSIVE on the table (triggers are created) until the statement ends.
select rowbell.publish_table(@table::oid::regclass, @options::jsonb)
  from pg_catalog.set_config('rowbell.allows_deletes', @allows_deletes, true);
