-- The history of one subscription. Outcomes are the mean per minute, and the other values the worst of the step.
-- Parameters:
--   @period_ms
--   @step_minutes  1 or 60
--   @name
-- Rows: one for each step in which a dispatcher took a sample, oldest first. The present step has the age 0.
-- Locks: none. Index: history_pkey, subscription_history_pkey.
with steps as (
  select s.id, date_bin(l.step, h.sampled_at, 'epoch') as started_at, date_bin(l.step, now(), 'epoch') as present,
         count(*)::numeric as samples
    from rowbell.subscriptions s, rowbell.history h, make_interval(mins => @step_minutes::int) as l (step)
   where s.name = @name and h.has_subscriptions and h.sampled_at between s.created_at and now()
     and h.sampled_at >= date_bin(l.step, now() - @period_ms::bigint * interval '1 millisecond', 'epoch') + l.step
   group by 1, 2, 3
)
select t.started_at as sampled_at, extract(epoch from t.present - t.started_at)::int as age_seconds,
       coalesce(h.backlog, 0) as backlog, round(coalesce(h.delivered, 0) / t.samples, 2)::float8 as delivered,
       round(coalesce(h.failed, 0) / t.samples, 2)::float8 as failed, h.p99_ms
  from steps t
  -- The limit forces a lookup by index.
  left join lateral (select * from rowbell.subscription_history k
                      where k.step_minutes = @step_minutes and k.started_at = t.started_at and k.subscription_id = t.id
                      limit 1) h on true
 order by t.started_at;
