-- Records the object events for some jobs of a builder (schema/builders/README.md).
-- Parameters:
--   @subscription_id
--   @seqs
--   @turn_ms
-- Rows: as in index_write.sql. Locks: its new rows of objects_made. Index: events_pkey, steps_pkey, objects_made_pkey,
-- the keys and links of the tables.
select b.seq, b.state, b.problem
  from rowbell.build_claimed(rowbell.index_turn_begin(@subscription_id::int, @turn_ms::int), @seqs::bigint[]) b;
