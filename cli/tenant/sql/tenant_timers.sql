-- The next batch of a scope's timers: at most 1,000, with about 1 MiB of stored data.
-- Parameters:
--   @scope
-- One row: the timers, and the xmin of each by its id; NULL if there is none. Locks: none. Index: timers_turn.
select array_agg(b.timer) as originals, jsonb_object_agg((b.timer).id, b.version) as versions
  from (select t as timer, t.xmin::text as version,
               sum(pg_column_size(t.data)) over (order by t.owner, t.due_at rows unbounded preceding)
                 - pg_column_size(t.data) as bytes_before
          from rowbell.timers t
         where t.turn = hashtextextended(rowbell.scope_of(@scope::text), 0) and t.scope = rowbell.scope_of(@scope)
           and t.due_at < rowbell.timer_never()
         order by t.owner, t.due_at limit 1000) b
 where b.bytes_before < 1048576;
