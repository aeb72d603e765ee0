-- The first half of job_claim and job_claim_simple: finds the next free jobs of each active subscription.
with wanted as materialized (
  select w.id, w.slots, w.lowest, least(w.highest, rowbell.screened_up_to(w.id)) as highest, w.place
    from unnest(@subscription_ids::int[], @slots::int[], @lowest::bigint[], @highest::bigint[])
         with ordinality w(id, slots, lowest, highest, place)
   where (select s.state = 'active' from rowbell.subscriptions s where s.id = w.id)
),
found as (
  select w.id as subscription_id, w.place, l.event_seq, l.at, l.lease_token, l.expired
    from wanted w
   cross join lateral (
     select j.ctid as at, j.event_seq, j.lease_token, j.lease_until is not null as expired
       from rowbell.jobs j
      where j.subscription_id = w.id
        and j.event_seq between w.lowest and w.highest
        and (j.lease_until is null or j.lease_until < now())
      order by j.event_seq
      limit w.slots) l
),
