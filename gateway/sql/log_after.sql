-- The entries after a position that this gateway has, and whether the log still holds that position.
-- Parameters:
--   @stream_id
--   @position
--   @row_limit
--   @floor      the oldest position that matters while @position is held (so the search skips the index entries of
--               pruned rows)
-- Rows: at least one; without entries its columns are NULL. newest is filled only when the position is not held.
-- Locks: none. Index: stream_log_pkey, at most @row_limit + 1 rows.
select head.*, entry.*
  from (select asked.holds,
               (select position from rowbell.stream_log
                 where stream_id = @stream_id::int
                   and position >= case when asked.holds then least(@floor::bigint, @position::bigint) else 0 end
                 order by position limit 1) as oldest,
               (select position from rowbell.stream_log where stream_id = @stream_id::int and not asked.holds
                 order by position desc limit 1) as newest
          from (select coalesce((select position from rowbell.stream_log
                                  where stream_id = @stream_id::int and position >= @position::bigint
                                  order by position limit 1) = @position::bigint, false) as holds
                offset 0) asked
        offset 0) head   -- both keep each search from being repeated
  left join lateral (
    select position, prev, scope, name, key, op
      from rowbell.stream_log
     where stream_id = @stream_id::int and position > @position::bigint and head.holds
     order by position
     limit @row_limit::int) entry on true
 order by entry.position;
