-- Publishes one of many tables.
-- Parameters:
--   @table
--   @options
-- One row: published, changed or unchanged. Locks: as publish.sql.
select rowbell.publish_or_set(@table::oid::regclass, @options::jsonb);
