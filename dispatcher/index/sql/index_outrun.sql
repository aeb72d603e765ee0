-- Makes future versions higher than one that a search engine holds.
-- Parameters: $1 int subscription, $2 bigint version. Rows: 1: whether the version was from another history.
-- Locks: in that case, the installation row. Index: none.
select rowbell.index_outrun($1::int, $2::bigint);
