-- Reads the current state of the rows that some events name, as documents of an index subscription.
-- Parameters:
--   @subscription_id
--   @seqs
--   @turn_ms
-- Rows: seq, SQLSTATE (NULL: success; `later`: postponed; `done`: nothing to write), problem, table, key, scope,
-- document (NULL: delete it), version. For a joined table, it queues the jobs of the parents. Locks: none. Index:
-- events_pkey, and the key of each table.
select r.seq, r.state, r.problem, r.name, r.key, r.scope, r.document, r.version
  from rowbell.index_read_batch(rowbell.index_turn_begin(@subscription_id::int, @turn_ms::int), @seqs::bigint[]) r;
