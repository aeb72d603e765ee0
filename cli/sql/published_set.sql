-- Changes the given options of a published table.
-- Parameters: as in publish_or_set.sql
-- One row. Locks: as publish_or_set.sql.
select
\ir command_end.sql
  from (select begun, rowbell.set_published(@table::oid::regclass, begun -> 'changes')
          from pg_catalog.set_config('rowbell.allows_deletes', @allows_deletes, true),
               rowbell.command_begin('table', @table::oid::text, @options::jsonb) as begun offset 0) c;
