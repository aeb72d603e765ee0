-- Begins a walk over a table, or returns its progress.
-- Parameters:
--   @subscription_id
--   @event_seq
--   @table_name
-- Rows: 1: phase, mark, after_key, refused, the first refused row. Locks: the index_walks row. Index: index_walks_pkey.
select w.phase, w.mark, w.after_key, w.refused, w.refused_rows[1]
  from rowbell.index_walk_open(@subscription_id::int, @event_seq::bigint, @table_name::text) w;
