-- The end of job_finish, job_finish_delivered and job_split. It updates the health of each subscription in `outcomes`,
-- which has columns of subscription_state, and returns the jobs in `done`.
-- A success updates last_success_at at most once a second, because this row is hot and ON CONFLICT would lock it.
-- Failures further apart than the longest retry are separate outages.
-- A row that another transaction has locked is skipped.
news as materialized (
  select o.*
    from outcomes o
   where o.last_failure_at is not null
      or (select true from rowbell.subscription_state k
           where k.subscription_id = o.subscription_id and k.failing_since is null
             and k.last_success_at >= now() - interval '1 second') is null
),
first_news as (
  insert into rowbell.subscription_state
    (subscription_id, not_before, failing_since, last_success_at, last_failure_at, last_error)
  select n.subscription_id, n.not_before, n.failing_since, n.last_success_at, n.last_failure_at, n.last_error
    from news n
   where (select true from rowbell.subscription_state k where k.subscription_id = n.subscription_id) is null
     -- This takes the lock that the foreign key needs.
     and (select true from rowbell.subscriptions s where s.id = n.subscription_id for key share skip locked)
  on conflict (subscription_id) do nothing
),
health as (
  update rowbell.subscription_state h
     set not_before = coalesce(n.not_before, h.not_before),
         failing_since = case when n.last_success_at is null then
           case when h.last_failure_at > now() - interval '30 hours' then coalesce(h.failing_since, now())
                else now() end end,
         last_success_at = coalesce(n.last_success_at, h.last_success_at),
         last_failure_at = coalesce(n.last_failure_at, h.last_failure_at),
         last_error = coalesce(n.last_error, h.last_error)
    from news n
   where h.subscription_id + 0 = n.subscription_id   -- so that only the TID scan can find the rows
     and h.ctid = any(array(
           select l.at
             from news w
            cross join lateral (
              select k.ctid as at
                from rowbell.subscription_state k
               where k.subscription_id = w.subscription_id
               limit 1
                 for update skip locked) l))
)
select d.subscription_id, d.event_seq from done d;
