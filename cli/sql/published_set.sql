-- Changes the given options of a published table.
-- Parameters:
--   @table
--   @changes
--   @allows_deletes
-- One row.
-- Locks: as publish.sql, if triggers must change.
select rowbell.set_published(@table::oid::regclass, @changes::jsonb)
  from pg_catalog.set_config('rowbell.allows_deletes', @allows_deletes, true);
