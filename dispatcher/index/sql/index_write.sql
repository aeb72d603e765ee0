-- Updates rowbell.search from the rows that some events name.
-- Parameters:
--   @subscription_id
--   @seqs
--   @turn_ms
-- Rows: one for each event that is not done: seq, SQLSTATE or `later`, problem. Locks: advisory, one for each (table,
-- key), until the end. Index: events_pkey, the key of each table, search_pkey.
select w.seq, w.state, w.problem
  from rowbell.index_write(rowbell.index_turn_begin(@subscription_id::int, @turn_ms::int), @seqs::bigint[]) w;
