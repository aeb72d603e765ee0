-- Saves the progress of a walk.
-- Parameters:
--   @subscription_id
--   @table_name
--   @mark
--   @phase
--   @after_key
--   @rows_done
--   @refused          the rows of this step that got no document
-- Rows: 1. Locks: the index_walks row. Index: index_walks_pkey.
select w.phase
  from rowbell.walk_save(@subscription_id::int, @table_name::text, @mark::bigint, @phase::text, @after_key::text,
                         @rows_done::bigint, @refused::text[]) w;
