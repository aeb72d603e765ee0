-- The backlog as status, doctor and the gauges report it. These functions read at most `most` rows of each state, however large the
-- tables are. Counts are exact until a state has that many rows, and lower bounds from then on. While vacuum is behind, they
-- begin at the stored starts, or the housekeeper could not raise those for seconds.
-- Those that the housekeeper calls every 5 s are in PL/pgSQL, because it keeps their plans.

-- INTERNAL for dispatcher, operator.
-- One row. oldest_due_seconds: the age of the first pending event, or NULL.
create or replace function rowbell.event_backlog(most int)
returns table (pending bigint, retrying bigint, poisoned bigint, oldest_due_seconds float8)
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
begin
  return query
  select p.events, a.retrying, a.poisoned, extract(epoch from now() - p.oldest)::float8
    from (select count(*) as events, min(few.occurred_at) as oldest
            from (select e.occurred_at from rowbell.events e
                   where e.fanned_out_at is null and e.poisoned_at is null and e.retry_at is null
                     and e.seq >= (select rowbell.events_start())
                   order by e.seq limit most) few) p,
         (select count(few.retry_at) as retrying, count(*) - count(few.retry_at) as poisoned
            from (select s.retry_at from rowbell.events_set_aside s order by s.event_seq limit most) few) a;
end $$;

-- The subscriptions that may have jobs, at one index probe for each table in which they have some. While vacuum is
-- behind, those probes would read all finished jobs, so every subscription is returned.
create or replace function rowbell.subscriptions_with_jobs() returns int[]
language sql stable set search_path = pg_catalog, pg_temp set enable_seqscan = off set enable_sort = off set jit = off
begin atomic
  with recursive ready (id) as (
    select 0
    union all
    select (select j.subscription_id from rowbell.jobs j
             where j.subscription_id > r.id order by j.subscription_id limit 1)
      from ready r where r.id is not null),
  waiting (id) as (
    select 0
    union all
    select (select j.subscription_id from rowbell.jobs_waiting j
             where j.subscription_id > w.id order by j.subscription_id, j.event_seq limit 1)
      from waiting w where w.id is not null)
  select case when rowbell.vacuum_is_behind() then array(select s.id from rowbell.subscriptions s)
              else array(select k.id from (table ready union table waiting) k where k.id > 0) end;
end;

-- Jobs by subscription, state and class of the last attempt. `ready` includes running jobs. first_untried: the lowest event of a
-- ready job that has had no attempt.
-- The first rows of a state may all belong to one subscription. So if the limit is reached, the first jobs of each
-- subscription that has some are read too: an equal share of `most`, and at least 10.
create or replace function rowbell.job_counts(most int)
returns table (subscription_id int, state text, class text, jobs bigint, first_untried bigint, first_run_at timestamptz,
               first_seq bigint, last_seq bigint)
language plpgsql stable set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
begin
  return query
  with by_state as materialized (
    select f.subscription_id, f.state, f.class, count(*) as jobs, min(f.untried) as first_untried, min(f.run_at) as first_run_at,
           min(f.event_seq) as first_seq, max(f.event_seq) as last_seq
      from ((select j.subscription_id, 'ready' as state, null as class, case when j.attempts = 0 then j.event_seq end as untried,
                    null::timestamptz as run_at, j.event_seq
               from rowbell.jobs j where not (select rowbell.vacuum_is_behind()) order by j.subscription_id, j.event_seq limit most)
            union all
            (select s.id, 'ready', null, case when j.attempts = 0 then j.event_seq end, null, j.event_seq
               from (select k.id, rowbell.queue_start(k.id) as start from rowbell.subscriptions k order by k.id offset 0) s
              cross join lateral (select k.event_seq, k.attempts from rowbell.jobs k
                                   where k.subscription_id = s.id and k.event_seq >= s.start order by k.event_seq limit most) j
              where (select rowbell.vacuum_is_behind()) limit most)
            union all
            (select w.subscription_id, w.state, w.last_class, null, w.run_at, w.event_seq
               from rowbell.jobs_waiting w where w.state = 'waiting' order by w.run_at limit most)
            union all
            (select w.subscription_id, w.state, w.last_class, null, null, w.event_seq
               from rowbell.jobs_waiting w where w.state = 'held' limit most)
            union all
            (select w.subscription_id, w.state, w.last_class, null, null, w.event_seq
               from rowbell.jobs_waiting w where w.state = 'poisoned' limit most)) f
     group by 1, 2, 3
  ),
  -- Without the subquery, the planner would call the function for an estimate, even if this is never read.
  with_jobs as materialized (
    select s.id, (select x.expired > 0 from rowbell.expiries x where x.subscription_id = s.id) is true as expires
      from unnest((select rowbell.subscriptions_with_jobs())) as s (id)),
  share as materialized (select greatest(most / greatest(count(*), 1), 10) as jobs from with_jobs),
  by_subscription as (
    select s.id, f.state, f.class, count(*) as jobs, min(f.untried) as first_untried, min(f.run_at) as first_run_at,
           min(f.event_seq) as first_seq, max(f.event_seq) as last_seq
      from with_jobs s
     cross join lateral (
       (select j.subscription_id, 'ready' as state, null as class, case when j.attempts = 0 then j.event_seq end as untried,
               null::timestamptz as run_at, j.event_seq
          from rowbell.jobs j where j.subscription_id = s.id and j.event_seq >= (select rowbell.queue_start(s.id))
         order by j.event_seq limit (select p.jobs from share p))
       union all
       -- A range instead of =, so that jobs_waiting_event cannot supply the order.
       (select w.subscription_id, w.state, w.last_class, null, w.run_at, w.event_seq
          from rowbell.jobs_waiting w where w.subscription_id between s.id and s.id and not s.expires
         order by w.subscription_id, w.event_seq limit (select p.jobs from share p))
       union all
       -- Expired jobs fill the front of a queue.
       (select w.subscription_id, w.state, w.last_class, null, w.run_at, w.event_seq
          from rowbell.jobs_waiting w where w.subscription_id between s.id and s.id and s.expires
         order by w.subscription_id desc, w.event_seq desc limit (select p.jobs from share p))) f
     where exists (select from by_state b group by b.state having sum(b.jobs) >= most)
     group by 1, 2, 3
  )
  select c.subscription_id, c.state, c.class, max(c.jobs), min(c.first_untried), min(c.first_run_at),
         min(c.first_seq), max(c.last_seq)
    from (select * from by_state union all select * from by_subscription) c
   group by 1, 2, 3;
end $$;

-- INTERNAL for dispatcher, operator.
-- One row for each subscription, or without `with_idle` for those that totals need: the subscriptions that have jobs or
-- are disabled, and one of each kind.
--   health              ok, failing, paused or disabled. It is rowbell.life_state, with ok for healthy. For totals, a
--                       failing subscription without undelivered jobs is ok. A stopped tracker is failing in
--                       lists, but not in totals, because doctor has a finding of its own for it.
--   oldest_due_seconds  the age of the first event that has had no attempt, or how late the first retry is; NULL if nothing is due
--                       Jobs that wait for the rate of their workers count as 0.
--   next_try_at         of a failing subscription; NULL if all its jobs are poisoned. With ready jobs it is an estimate, because only the
--                       dispatcher knows when it will probe: at most about 30 s after a failure (dispatcher/lane/health.h).
--   poisoned_by_class   {"http_4xx": 3}, or NULL
--   first_seq           of the oldest job that is not cancelled
--   last_seq_by_class   {"http_4xx": 17}: of the newest such job whose last attempt has that class
create or replace function rowbell.backlog_rows(most int, with_idle boolean)
returns table (id int, name text, kind text, health text, ready bigint, waiting bigint, held bigint, poisoned bigint,
               poisoned_by_class jsonb, oldest_due_seconds bigint, failing_since timestamptz, next_try_at timestamptz, last_error text,
               first_seq bigint, last_seq_by_class jsonb)
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
begin
  return query
  with recursive kinds (kind, id) as (
    select '', null::int
    union all
    select n.kind, n.id
      from kinds k
     cross join lateral (select s.kind, s.id from rowbell.subscriptions s
                          where s.kind || '' > k.kind order by s.kind || '' limit 1) n   -- subscriptions_kind
  ),
  listed (id) as (
    select s.id from rowbell.subscriptions s where with_idle and s.state <> 'active'
    union all
    select h.subscription_id from rowbell.subscription_state h where with_idle and h.failing_since is not null
    union all
    select t.subscription_id from rowbell.trackers t where with_idle and t.problem is not null
    union all
    select s.id from rowbell.subscriptions s where not with_idle and s.state = 'disabled'
    union all
    select k.id from kinds k where not with_idle
  ),
  counts as materialized (
    select c.subscription_id,
           coalesce(sum(c.jobs) filter (where c.state = 'ready'), 0)::bigint as ready,
           coalesce(sum(c.jobs) filter (where c.state = 'waiting'), 0)::bigint as waiting,
           coalesce(sum(c.jobs) filter (where c.state = 'held'), 0)::bigint as held,
           coalesce(sum(c.jobs) filter (where c.state = 'poisoned'), 0)::bigint as poisoned,
           jsonb_object_agg(coalesce(c.class, 'unknown'), c.jobs) filter (where c.state = 'poisoned') as poisoned_by_class,
           min(c.first_untried) as first_untried,
           min(c.first_run_at) filter (where c.state = 'waiting') as first_run_at,
           min(c.first_seq) filter (where c.state <> 'cancelled') as first_seq,
           jsonb_object_agg(c.class, c.last_seq order by c.last_seq)
             filter (where c.class is not null and c.state <> 'cancelled') as last_seq_by_class
      -- An outer join would be quadratic with wrong statistics.
      from (select * from rowbell.job_counts(most) union all select l.id, null, null, null, null, null, null, null from listed l) c
     group by c.subscription_id
  )
  select s.id, s.name, s.kind, v.health, c.ready, c.waiting, c.held, c.poisoned, c.poisoned_by_class,
         extract(epoch from now() - least(case when s.kind = 'pull' then null   -- its customer polls when it likes
                                               when s.has_permits and c.ready > 0 and rowbell.permits_are_used(s.id) then now()
                                               else (select e.occurred_at from rowbell.events e where e.seq = c.first_untried limit 1) end,
                                          case when c.first_run_at < now() then c.first_run_at end))::bigint,
         case when v.health = 'failing' then coalesce(h.failing_since, h.refused_since, h.last_failure_at)
              when v.health <> 'ok' then h.failing_since end,
         case when v.health = 'failing' and c.ready + c.waiting > 0 and s.kind <> 'pull' then
           greatest(now(), h.not_before, case when c.ready > 0 then h.last_failure_at + interval '30 seconds' else c.first_run_at end) end,
         case when v.health in ('failing', 'disabled') or h.refused_since is not null and c.poisoned > 0
              then coalesce(t.problem, h.last_error) end,
         c.first_seq, c.last_seq_by_class
    from counts c
   cross join lateral (select k.id, k.name, k.kind, k.state, k.kind = 'worker' and k.settings ? 'rate' as has_permits
                         from rowbell.subscriptions k where k.id = c.subscription_id limit 1) s
    left join lateral (select k.failing_since, k.refused_since, k.not_before, k.last_failure_at, k.last_error
                         from rowbell.subscription_state k where k.subscription_id = s.id limit 1) h on true
    left join lateral (select k.problem from rowbell.trackers k
                        where with_idle and s.kind = 'tracker' and k.subscription_id = s.id limit 1) t on true
   cross join lateral (
     select case when life in ('paused', 'disabled') then life
                 when t.problem is not null then 'failing'
                 when life = 'failing' and (with_idle or c.ready + c.waiting + c.poisoned > 0) then 'failing'
                 when life = 'failing' and s.kind = 'pull' then 'failing'   -- only a poll releases its held jobs
                 -- The receiver is not to blame, but its jobs stay until an operator acts.
                 when h.refused_since is not null and c.waiting > 0 then 'failing'
                 -- One topic can fail while others succeed.
                 when s.kind = 'broker' and c.waiting > 0 and h.last_failure_at > now() - interval '1 minute'
                 then 'failing'
                 else 'ok' end as health
       from (select rowbell.life_state(s.state, h.failing_since) as life) l) v
  union all
  -- The others are healthy and have no jobs, so there is nothing to look up.
  select s.id, s.name, s.kind, 'ok', 0, 0, 0, 0, null, null, null, null, null, null, null
    from rowbell.subscriptions s where with_idle and s.id not in (select c.subscription_id from counts c);
end $$;

-- INTERNAL for dispatcher, operator.
-- The backlog of every subscription. backlog_rows explains the columns.
create or replace function rowbell.subscription_backlog(most int)
returns table (id int, name text, kind text, health text, ready bigint, waiting bigint, held bigint, poisoned bigint,
               poisoned_by_class jsonb, oldest_due_seconds bigint, failing_since timestamptz, next_try_at timestamptz,
               last_error text)
language sql stable security definer set search_path = pg_catalog, pg_temp
begin atomic
  select b.id, b.name, b.kind, b.health, b.ready, b.waiting, b.held, b.poisoned, b.poisoned_by_class,
         b.oldest_due_seconds, b.failing_since, b.next_try_at, b.last_error
    from rowbell.backlog_rows(most, with_idle => true) b;
end;

-- INTERNAL for operator.
-- True if lists have a row of backlog_rows without a request for all. Nobody has declared a builder or a tracker, so
-- these are listed only if they are unhealthy, have poisoned jobs, or are late.
create or replace function rowbell.is_listed(kind text, health text, poisoned bigint, oldest_due_seconds bigint)
returns boolean
language sql immutable
return (kind not in ('builder', 'tracker') or health <> 'ok' or poisoned > 0 or oldest_due_seconds > 60) is true;

-- INTERNAL for dispatcher, operator.
-- True if only a lack of dispatchers or workers keeps the ready jobs of a row of backlog_rows waiting. A failure slows
-- a dispatcher down, but no worker.
create or replace function rowbell.takes_jobs(kind text, health text) returns boolean
language sql immutable
return health = 'ok' or health = 'failing' and kind = 'worker';

-- INTERNAL for dispatcher, operator.
-- One row for each rowbell.kind_label in use. `due` (ready jobs) and oldest_due_seconds cover only the work which more dispatchers
-- or workers could do. failing and disabled count subscriptions.
create or replace function rowbell.lane_backlog(most int)
returns table (lane text, ready bigint, waiting bigint, held bigint, poisoned bigint, due bigint, oldest_due_seconds bigint,
               failing bigint, disabled bigint)
language sql stable set search_path = pg_catalog, pg_temp
begin atomic
  select rowbell.kind_label(b.kind), sum(b.ready)::bigint, sum(b.waiting)::bigint,
         sum(b.held)::bigint, sum(b.poisoned)::bigint,
         coalesce(sum(b.ready) filter (where rowbell.takes_jobs(b.kind, b.health)), 0)::bigint,
         coalesce(max(b.oldest_due_seconds) filter (where rowbell.takes_jobs(b.kind, b.health)), 0),
         count(*) filter (where b.health = 'failing'),
         count(*) filter (where b.health = 'disabled')
    from rowbell.backlog_rows(most, with_idle => false) b
   group by 1
   order by 1;
end;
