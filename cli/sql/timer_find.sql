-- The timers that a person names.
-- Parameters:
--   @timer  an id, or a key in @scope
--   @scope
--   @owner  or NULL
-- Rows: at most two: id, key, is_schedule, file.
-- Locks: none. Index: timers_pkey, timers_key.
-- Since PostgreSQL 17, a UNION without ALL may read all of timers_pkey for its order.
select n.id, n.key, n.cron is not null as is_schedule, n.file
  from (select t.id, t.key, t.cron, t.owner, t.file from rowbell.timers t
         where t.id = case when @timer::text ~* '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$' then @timer::uuid end
           and (@scope::text is null or t.scope = rowbell.scope_of(@scope))
        union all
        select t.id, t.key, t.cron, t.owner, t.file from rowbell.timers t
         where t.key = @timer
           and coalesce(t.scope, '') = case when @scope is null then '' else rowbell.scope_of(@scope) end
           and t.id::text <> lower(@timer)) n
 where @owner::name is null or n.owner = @owner
 limit 2;
