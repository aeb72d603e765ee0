-- The usual ordered claim of brokers, which take hundreds of jobs at once. It decides by one grouping which jobs are
-- the first open ones of their subjects, where job_claim_ordered makes two look-ups for each. It blocks no job: one
-- that is behind another stays in place.
-- It returns a job with 0 attempts, and so asks for job_claim_ordered, if most jobs are behind others or
-- much is waiting.
-- Parameters: as in job_claim_simple.sql
-- Rows: as in job_claim_simple.sql. Locks: the rows it claims. Index: jobs_pkey, events_claim, events_pkey,
-- jobs_waiting_subject, events_set_aside_subject, TID scan.
\ir job_claim_start.sql
-- The jobs to claim, and those that run. A broker has at most 1000 in flight.
seen as materialized (
  select w.id as subscription_id, l.event_seq, l.at, l.free,
         (select e.subject from rowbell.events e where e.seq = l.event_seq) as subject
    from wanted w
   cross join lateral (
     select j.ctid as at, j.event_seq, j.lease_until is null or j.lease_until < now() as free,
            count(*) filter (where j.lease_until is null or j.lease_until < now())
              over (order by j.event_seq rows unbounded preceding) as slot
       from rowbell.jobs j
      where j.subscription_id = w.id
        and j.event_seq between case when w.lowest > 0 then greatest(w.lowest, w.mark) else 0 end and w.highest
      order by j.event_seq
      limit 1000) l
   where l.slot <= w.slots
),
-- The first event that still waits for a relay. The search ends at the last job of `seen`: a relay may be far ahead,
-- and the index keeps the events in between until they are vacuumed.
bound as materialized (
  select v.seq from rowbell.events v
   where v.fanned_out_at is null and v.poisoned_at is null and v.retry_at is null
     and v.seq between (select min(w.mark) from wanted w) and (select max(s.event_seq) from seen s)
   order by v.seq limit 1
),
elsewhere as materialized (
  select w.id as subscription_id, o.subject, o.event_seq, o.open
    from wanted w
   cross join lateral (
     (select k.subject, k.event_seq, k.state <> 'cancelled' as open from rowbell.jobs_waiting k
       where k.subscription_id = w.id and k.subject is not null order by k.subject limit 500)
     union all
     (select a.subject, a.event_seq, true from rowbell.events_set_aside a
       where a.subject is not null order by a.subject limit 500)) o
   where exists (select from seen s where s.free)
),
judged as materialized (
  select s.subscription_id, s.event_seq, s.at,
         (select count(*) < 500 from elsewhere) and (s.subject is null or (s.subscription_id, s.event_seq) in (
           select o.subscription_id, min(o.event_seq)
             from (select n.subscription_id, n.subject, n.event_seq from seen n
                   union all
                   select x.subscription_id, x.subject, x.event_seq from elsewhere x where x.open) o
            group by o.subscription_id, o.subject collate "C")) as first
    from seen s
   where s.free and (s.event_seq < (select b.seq from bound b)) is not false
),
found as (
  select g.subscription_id, g.event_seq, g.at from judged g where g.first
  union all
  select g.subscription_id, min(g.event_seq) filter (where not g.first), null
    from judged g group by g.subscription_id having 2 * count(*) filter (where g.first) < count(*)
),
\ir job_claim_small.sql
