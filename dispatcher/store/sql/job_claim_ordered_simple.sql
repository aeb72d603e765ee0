-- The usual ordered claim of brokers. It takes the next jobs, however many of one subject: the lane sends those one
-- after another (dispatcher/lane/README.md). It blocks no job: one whose subject waits stays in place.
-- Any other job that it does not take is returned with 0 attempts, and the lane gives back those above it. Such a row
-- also asks for job_claim_ordered. So one with the highest possible seq is added if most jobs stay in place.
-- Parameters: as in job_claim_simple.sql
--   @known_token  the lane has in memory each job with a token from this one to @token
-- Rows: as in job_claim_simple.sql. Locks: the rows it claims. Index: jobs_pkey, events_claim, events_pkey,
-- jobs_waiting_subject, events_set_aside_subject, TID scan.
\ir job_claim_start.sql
seen as materialized (
  select w.id as subscription_id, w.by_scope, l.event_seq, l.at
    from wanted w
   cross join lateral (
     select j.ctid as at, j.event_seq
       from rowbell.jobs j
      where j.subscription_id = w.id
        and j.event_seq between case when w.lowest > 0 then greatest(w.lowest, w.mark) else 0 end and w.highest
        and (j.lease_until >= now() and j.lease_token between @known_token::bigint and @token::bigint) is not true
      order by j.event_seq
      limit w.slots) l
),
-- The first event that still waits for a relay. The search ends at the last job of `seen`: a relay may be far ahead,
-- and the index keeps the events in between until they are vacuumed.
bound as materialized (
  select v.seq from rowbell.events v
   where v.fanned_out_at is null and v.poisoned_at is null and v.retry_at is null
     and v.seq between (select min(w.mark) from wanted w) and (select max(s.event_seq) from seen s)
   order by v.seq limit 1
),
-- The subscriptions in which a subject may wait. Usually there is none, and no subject is looked up.
troubled as materialized (
  select w.id from wanted w
   where (select true from rowbell.jobs_waiting k
           where k.subscription_id = w.id and k.subject is not null order by k.subject limit 1)
      or (select true from rowbell.events_set_aside a where a.subject is not null order by a.subject limit 1)
),
ready as materialized (
  select s.*, s.subscription_id = any (array(select t.id from troubled t)) as troubled
    from seen s
   where (s.event_seq < (select b.seq from bound b)) is not false
),
-- A subject is looked up once: the index may have many dead entries of a hot one.
subjects as materialized (
  select n.subscription_id, array_agg(n.event_seq) as seqs, array_agg(n.at) as ats,
         least((select w.event_seq from rowbell.subject_first_waiting(n.subscription_id, n.key) w),
               (select a.event_seq from rowbell.subject_first_failed(n.subject) a)) as obstacle
    from (select r.*, e.subject, rowbell.order_key(e.subject, e.scope, r.by_scope) as key
            from ready r
            left join lateral (select v.subject, v.scope from rowbell.events v
                                where v.seq = r.event_seq limit 1) e on true
           where r.troubled offset 0) n
   group by n.subscription_id, n.subject, n.key
),
judged as materialized (
  select s.subscription_id, unnest(s.seqs) as event_seq, unnest(s.ats) as at, s.obstacle from subjects s
),
found as (
  select r.subscription_id, r.event_seq, r.at from ready r where not r.troubled
  union all
  select g.subscription_id, g.event_seq, g.at from judged g where (g.obstacle < g.event_seq) is not true
  union all
  select g.subscription_id, 9223372036854775807, null
    from judged g group by g.subscription_id having 2 * count(*) filter (where g.obstacle < g.event_seq) > count(*)
),
\ir job_claim_small.sql
