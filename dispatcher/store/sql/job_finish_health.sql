-- The end of job_finish and job_split. It updates the health of each subscription in `outcomes`, which has columns of
-- subscription_state, and returns the jobs in `done`.
-- A success updates last_success_at at most once a second, because this row is hot.
-- Failures further apart than the longest retry are separate outages. An attempt that we refused neither begins
-- an outage, nor lengthens it.
-- A row that another transaction has locked is skipped.
locked as materialized (
  select o.*, (select k.ctid from rowbell.subscription_state k
                where k.subscription_id = o.subscription_id
                  and (coalesce(o.last_failure_at, o.refused_since, k.failing_since, k.refused_since) is null
                       and k.last_success_at >= now() - interval '1 second') is not true
                  for update skip locked) as at
    from outcomes o
),
health as (
  update rowbell.subscription_state h
     set not_before = coalesce(n.not_before, h.not_before),
         failing_since = case when n.last_success_at is not null then null
                              when n.last_failure_at is null then h.failing_since
                              when h.last_failure_at > now() - interval '30 hours' then coalesce(h.failing_since, now())
                              else now() end,
         refused_since = case when n.refused_since is not null then coalesce(h.refused_since, now()) end,
         last_success_at = coalesce(n.last_success_at, h.last_success_at),
         last_failure_at = coalesce(n.last_failure_at, h.last_failure_at),
         last_error = coalesce(n.last_error, h.last_error),
         last_class = coalesce(n.last_class, h.last_class)
    from locked n
   where h.ctid = n.at
)
select d.subscription_id, d.event_seq from done d;
