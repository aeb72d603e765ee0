-- Who may see the events of one of the caller's tables.
-- Parameters:
--   @table
-- One row: scoped, webhook, included columns.
-- Locks: none. Index: none, the table is small.
select coalesce(n ->> 'scope', n ->> 'schema_scope') is not null, (n -> 'webhook')::boolean,
       array_to_string(rowbell.call_texts(n, 'include'), ', ')
  from rowbell.published_present_as(@table::oid) n where n -> 'is_captured' = 'true';
