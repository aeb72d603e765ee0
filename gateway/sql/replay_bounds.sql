-- A fragment of the three replay statements: the bounds of the log. $1 stream, $2 the client's position, $3 the
-- gateway's head. Uses index probes, because min, max and exists may scan the whole log: docs/decisions/0006.
-- oldest is NULL while $2 is held, because its search walks the index entries of pruned rows until they are vacuumed.
  select asked.holds,
         (select position from rowbell.stream_log where stream_id = $1::int and not asked.holds
           order by position limit 1) as oldest,
         (select position from rowbell.stream_log where stream_id = $1::int order by position desc limit 1) as newest,
         coalesce((select position from rowbell.stream_log where stream_id = $1::int and position >= $3::bigint
                    order by position limit 1) = $3::bigint, false) as holds_head
    -- offset 0 makes PostgreSQL compute `holds` only once.
    from (select coalesce((select position from rowbell.stream_log where stream_id = $1::int and position >= $2::bigint
                            order by position limit 1) = $2::bigint, false) as holds offset 0) asked
