-- Whether some rows of one table have a document.
-- Parameters:
--   @subscription_id
--   @table_name
--   @keys
-- Rows: key, boolean. Locks: none. Index: the key of the table.
select r.key, r.is_there
  from rowbell.index_read_keys(@subscription_id::int, @table_name::text, @keys::text[]) r;
