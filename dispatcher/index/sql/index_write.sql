-- Updates rowbell.search from the rows that some events name.
-- Parameters:
--   @subscription_id
--   @seqs
-- Rows: one for each event that failed: seq, SQLSTATE, problem. Locks: advisory, one for each (table, key), until the
-- end. Index: events_pkey, the key of each table, search_pkey.
select w.seq, w.state, w.problem
  from rowbell.index_write(@subscription_id::int, @seqs::bigint[]) w;
