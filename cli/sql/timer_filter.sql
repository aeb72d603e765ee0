-- A part of timer_list.sql and schedule_list.sql: the next timers `t` that match. NULL matches all.
-- Parameters:
--   @row_limit
--   @type_patterns
--   @scope
--   @owner
--   @key
--   @due_since
--   @only_failing
   and (@type_patterns::text[] is null
        or exists (select from unnest(@type_patterns) p where rowbell.type_matches(p, t.type)))
   and (@scope::text is null
        or t.turn = hashtextextended(rowbell.scope_of(@scope), 0) and t.scope = rowbell.scope_of(@scope))
   and (@owner::name is null or t.owner = @owner) and (@key::text is null or t.key = @key)
   and t.due_second >= coalesce(date_trunc('second', @due_since::timestamptz), '-infinity')
   and (t.due_at < @due_since) is not true
   and (not @only_failing::boolean or t.error is not null)
 order by t.due_second, t.owner, t.turn, t.due_at   -- the order of timers_due, so that nothing is sorted
 limit @row_limit::int;
