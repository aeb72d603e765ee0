-- Changes the given options of a published table.
-- Parameters:
--   @table
--   @changes
-- One row.
-- Locks: as publish.sql, if triggers must change.
select rowbell.set_published(@table::oid::regclass, @changes::jsonb);
