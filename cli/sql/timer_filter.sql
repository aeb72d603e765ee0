-- A part of timer_list.sql and schedule_list.sql: the next timers `t` that match.
-- $1 how many, $2 patterns of types, $3 scope, $4 owner, $5 key, $6 due since, $7 only failing ones. NULL matches all.
   and ($2::text[] is null or exists (select from unnest($2) p where rowbell.type_matches(p, t.type)))
   and ($3::text is null or t.turn = hashtextextended(rowbell.scope_of($3), 0) and t.scope = rowbell.scope_of($3))
   and ($4::name is null or t.owner = $4) and ($5::text is null or t.key = $5)
   and t.due_second >= coalesce(date_trunc('second', $6::timestamptz), '-infinity') and (t.due_at < $6) is not true
   and (not $7::boolean or t.error is not null)
 order by t.due_second, t.owner, t.turn, t.due_at   -- the order of timers_due, so that nothing is sorted
 limit $1::int;
