-- Follows job_step.sql. If the filter selects all waiting jobs of subscriptions, the first step ends their outages,
-- which also hold back the ready jobs. `outages` has those subscriptions, and `listed` is @jobs of job_waits.sql.
, outages as materialized (
  select s.name, rowbell.requeue_jobs(s.name, dry_run => f.dry_run, states => '{waiting}', most => 0)
    from filter f
    join rowbell.subscription_state h
      on h.subscription_id between coalesce(f.subscription_id, 0) and coalesce(f.subscription_id, 2147483647)
   cross join lateral (select k.name, k.kind, k.state from rowbell.subscriptions k
                        where k.id = h.subscription_id limit 1) s
   where 'waiting' = any (f.states) and (f.after is null or f.dry_run)
     and not f.needs_details and num_nonnulls(f.seqs, f.classes) = 0
     and (h.failing_since is not null or h.not_before > now())
     and s.state = 'active' and s.kind not in ('worker', 'pull', 'sse')
),
listed (jobs) as (   -- a dry run must not report the pause that the real one ends
  select jsonb_object_agg(s.name, s.seqs) from filter f, found_by_subscription s
   where not (f.dry_run and s.name in (select o.name from outages o))
)
