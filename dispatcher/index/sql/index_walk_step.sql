-- One step of a walk in rowbell.search.
-- Parameters:
--   @subscription_id
--   @event_seq
--   @table_name
--   @most_rows
--   @turn_ms
-- Rows: 1, as in index_walk_open.sql. Locks: the index_walks row; advisory, one for each (table, key). Index:
-- index_walks_pkey, the key of the table.
select w.phase, w.mark, w.after_key, w.refused, w.refused_rows[1]
  from rowbell.index_walk_step(rowbell.index_turn_begin(@subscription_id::int, @turn_ms::int),
                               @event_seq::bigint, @table_name::text, @most_rows::int) w;
