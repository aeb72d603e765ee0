-- Makes future versions higher than one that a search engine holds.
-- Parameters:
--   @subscription_id
--   @version
-- Rows: 1: whether the version was from another history. Locks: in that case, the installation row. Index: none.
select rowbell.index_outrun(@subscription_id::int, @version::bigint);
