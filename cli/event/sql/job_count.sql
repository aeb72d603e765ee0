-- Undelivered jobs by state.
-- Parameters:
--   @subscription  its name, or NULL for all
--   @row_limit     the most rows to read of one kind
-- Rows: one for each state, or none if there is no such subscription; at_least says that the limit cut the count short.
-- Locks: none.
-- Indexes: jobs_pkey, jobs_waiting_due and jobs_waiting_state; for one subscription, jobs_pkey and jobs_waiting_pkey.
with chosen as materialized (
  select s.id from rowbell.subscriptions s where s.name = @subscription::text
),
found as (
  (select 1 as part, case when j.lease_until > now() then 'running' else 'ready' end as state
     from rowbell.jobs j
    where j.subscription_id between coalesce((select id from chosen), 0)
                                and coalesce((select id from chosen), 2147483647)
    order by j.subscription_id, j.event_seq limit @row_limit::int)
  union all
  -- A range instead of =, so that jobs_waiting_event cannot supply the order.
  (select 2, w.state from rowbell.jobs_waiting w
    where w.subscription_id between (select id from chosen) and (select id from chosen)
    order by w.subscription_id, w.event_seq limit @row_limit)
  union all
  (select 3, w.state from rowbell.jobs_waiting w where @subscription is null and w.state = 'waiting'
    order by w.run_at limit @row_limit)
  union all
  (select 4, w.state from rowbell.jobs_waiting w where @subscription is null and w.state = 'held' limit @row_limit)
  union all
  (select 5, w.state from rowbell.jobs_waiting w where @subscription is null and w.state = 'poisoned' limit @row_limit)
  union all
  (select 6, w.state from rowbell.jobs_waiting w where @subscription is null and w.state = 'cancelled' limit @row_limit)
),
counts as materialized (
  select f.part, f.state, count(*) as jobs from found f group by 1, 2
)
select k.state, coalesce((select sum(c.jobs) from counts c where c.state = k.state), 0)::bigint as jobs,
       coalesce((select sum(c.jobs) from counts c where c.part = any (k.parts)), 0) >= @row_limit as at_least
  from (values (1, 'ready', '{1}'::int[]), (2, 'running', '{1}'), (3, 'waiting', '{2,3}'),
               (4, 'held', '{2,4}'), (5, 'poisoned', '{2,5}'), (6, 'cancelled', '{2,6}')) k (place, state, parts)
 where @subscription is null or exists (select from chosen)
 order by k.place;
