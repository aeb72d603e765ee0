-- A fragment of the three replay statements: the bounds of the log. @position is the client's, @head the gateway's.
-- @position may be a milestone (common/rules/stream.h). None is held before the entry that opens the log (prev 0).
-- Uses index probes, because min, max and exists may scan the whole log: docs/internals/decisions/0006.
-- oldest is NULL while @position is held, because its search walks the index entries of pruned rows until they are
-- vacuumed.
  select asked.holds,
         (select position from rowbell.stream_log where stream_id = @stream_id::int and not asked.holds
           order by position limit 1) as oldest,
         (select position from rowbell.stream_log where stream_id = @stream_id::int
           order by position desc limit 1) as newest,
         coalesce((select position from rowbell.stream_log
                    where stream_id = @stream_id::int and position >= @head::bigint
                    order by position limit 1) = @head::bigint, false) as holds_head
    -- offset 0 makes PostgreSQL compute `holds` only once.
    from (select coalesce((select position = @position::bigint
                                  or position - position % :STREAM_MILESTONE_US = @position::bigint
                                     and prev between 1 and @position::bigint - 1
                             from rowbell.stream_log
                            where stream_id = @stream_id::int and position >= @position::bigint
                            order by position limit 1), false) as holds offset 0) asked
