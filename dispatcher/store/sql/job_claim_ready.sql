-- The first half of job_claim and job_claim_simple: finds the next free jobs of each active subscription.
\ir job_claim_asked.sql
found as (
  select w.id as subscription_id, w.place, l.event_seq, l.at, l.lease_token, l.expired
    from (select a.id, a.slots, a.lowest, least(a.highest, rowbell.screened_up_to(a.id)) as highest, a.place
            from asked a where a.is_current offset 0) w
   cross join lateral (
     select j.ctid as at, j.event_seq, j.lease_token, j.lease_until is not null as expired
       from rowbell.jobs j
      where j.subscription_id = w.id
        and j.event_seq between w.lowest and w.highest
        and (j.lease_until is null or j.lease_until < now())
      order by j.event_seq
      limit w.slots) l
),
