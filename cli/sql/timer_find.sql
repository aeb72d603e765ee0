-- The timers that a person names. $1 an id, or a key in the scope $2; $3 the owner or NULL.
-- Rows: at most two: id, key, is_schedule.
-- Locks: none. Index: timers_pkey, timers_key.
-- Since PostgreSQL 17, a UNION without ALL may read all of timers_pkey for its order.
select n.id, n.key, n.cron is not null as is_schedule
  from (select t.id, t.key, t.cron, t.owner from rowbell.timers t
         where t.id = case when $1::text ~* '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$' then $1::uuid end
           and ($2::text is null or t.scope = rowbell.scope_of($2))
        union all
        select t.id, t.key, t.cron, t.owner from rowbell.timers t
         where t.key = $1 and coalesce(t.scope, '') = case when $2 is null then '' else rowbell.scope_of($2) end
           and t.id::text <> lower($1)) n
 where $3::name is null or n.owner = $3
 limit 2;
