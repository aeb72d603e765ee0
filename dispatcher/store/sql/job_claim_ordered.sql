-- Claims ready jobs of ordered subscriptions, under a lease.
-- schema/jobs/queue_rules.sql says when a job may run.
-- Jobs behind an open one move to jobs_waiting, held and blocked; job_unblock brings them back.
-- Relays commit out of order, so the lowest row still to be fanned out is a bound; rows that were set aside or poisoned
-- block their own subject only.
-- A claim starts at rowbell.order_start (schema/jobs/queue_start.sql) unless its lowest seq is 0.
-- It examines the lowest 500 jobs of each subscription.
-- Parameters: as in job_claim.sql
-- Rows: as in job_claim.sql. Locks: the rows it moves or claims. Index: jobs_pkey, events_claim, events_pkey,
-- jobs_waiting_subject, events_set_aside_subject, TID scan.
\ir job_claim_start.sql
bound as materialized (
  select coalesce(p.event_seq, 9223372036854775807) as seq
    from (select min(w.mark) as mark from wanted w) m left join rowbell.first_pending(m.mark) p on true
),
seen as materialized (
  select w.id as subscription_id, w.slots, w.place,
         l.event_seq, l.at, l.lease_until, l.lease_token, l.attempts, l.uncounted, l.subject
    from wanted w
   cross join bound b
   cross join lateral (
     select j.ctid as at, j.event_seq, j.lease_until, j.lease_token, j.attempts, j.uncounted,
            (select e.subject from rowbell.events e where e.seq = j.event_seq) as subject
       from rowbell.jobs j
      where j.subscription_id = w.id
        and j.event_seq between case when w.lowest > 0 then greatest(w.lowest, w.mark) else 0 end
                            and least(w.highest, b.seq - 1)
      order by j.event_seq
      limit 500) l
),
judged as materialized (
  select s.*,
         s.lease_until is null or s.lease_until < now() as free,
         s.subject is not null and (
           row_number() over (partition by s.subscription_id, s.subject order by s.event_seq) > 1
           or (select w.event_seq < s.event_seq
                 from rowbell.subject_first_waiting(s.subscription_id, s.subject) w) is true
           or (select a.event_seq < s.event_seq from rowbell.subject_first_failed(s.subject) a) is true) as behind
    from seen s
),
found as (
  select x.subscription_id, x.place, x.event_seq, x.at, x.lease_token, x.lease_until is not null as expired
    from (select g.*, row_number() over (partition by g.subscription_id order by g.event_seq) as slot
            from judged g where g.free and not g.behind) x
   where x.slot <= x.slots
),
followers as (
  delete from rowbell.jobs j
   where j.ctid = any(array(select g.at from judged g where g.free and g.behind))
     and (j.xmax = 0 or (select true from rowbell.jobs k where k.ctid = j.ctid for update skip locked))
  returning j.subscription_id, j.event_seq, j.attempts, j.uncounted
),
blocked as (
  insert into rowbell.jobs_waiting (subscription_id, event_seq, state, attempts, uncounted, subject, blocked)
  select p.subscription_id, p.event_seq, 'held', p.attempts, p.uncounted,
         -- A subquery finds the subject, because a join with `judged` may compare all pairs of rows.
         (select e.subject from rowbell.events e where e.seq = p.event_seq limit 1), true
    from followers p
  on conflict (subscription_id, event_seq) do nothing
),
\ir job_claim_found.sql
