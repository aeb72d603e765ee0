-- The next rows of a walk.
-- Parameters:
--   @subscription_id
--   @table_name
--   @after_key        NULL at the start
--   @most_rows
--   @turn_ms
-- Rows, in key order: key, scope, document (NULL: not for this subscription), problem, postponed. Locks: none. Index:
-- the key of the table.
select r.key, r.scope, r.document, r.problem, r.postponed
  from rowbell.index_walk_rows(rowbell.index_turn_begin(@subscription_id::int, @turn_ms::int),
                               @table_name::text, @after_key::text, @most_rows::int) r;
