-- Captures a table, or changes the given options of a published one.
-- Parameters:
--   @table
--   @options
--   @allows_deletes
-- One row: published, changed or unchanged.
-- Locks: SHARE ROW EXCLUSIVE on the table, if triggers are created, until the statement ends.
select c.result,
\ir command_end.sql
  from (select begun, rowbell.publish_or_set(@table::oid::regclass, begun -> 'changes') as result
          from pg_catalog.set_config('rowbell.allows_deletes', @allows_deletes, true),
               rowbell.command_begin('table', @table::oid::text, @options::jsonb) as begun offset 0) c;
