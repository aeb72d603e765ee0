-- Returns the newest of this gateway's positions that the log still holds. It runs after the log has lost entries.
-- Parameters:
--   @stream_id
--   @positions  at most the ring's size
-- Rows: one, NULL if it holds none.
-- Locks: none. Index: stream_log_pkey, one probe per position, index only.
select max(p.position)
  from unnest(@positions::bigint[]) as p (position)
 where (select l.position from rowbell.stream_log l where l.stream_id = @stream_id::int and l.position >= p.position
         order by l.position limit 1) = p.position;
