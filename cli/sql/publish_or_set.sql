-- Publishes one of many tables.
-- Parameters:
--   @table
--   @options
--   @allows_deletes
-- One row: published, changed or unchanged. Locks: as publish.sql.
select rowbell.publish_or_set(@table::oid::regclass, @options::jsonb)
  from pg_catalog.set_config('rowbell.allows_deletes', @allows_deletes, true);
