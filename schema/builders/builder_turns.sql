-- Lets other tenants overtake a backlog in a builder or a tracker.
--
-- A builder takes its oldest jobs, and relays give it no turns, so it costs nothing while it keeps up. Once it is
-- behind, it gives its jobs turns itself (jobs/turns.sql), up to fair_queues.checked_seq. If one of the first turns is
-- for a job beyond the oldest, that job overtakes. But at least every second batch has the oldest jobs.
--
-- A relay can fan out new events before those of a large import. Their jobs overtake the import's events in the same
-- way.

-- Returns the seq of the first event that waits for a relay, or the highest number.
create or replace function rowbell.builder_pending(builder int) returns bigint
language plpgsql stable as $$
begin
  return coalesce((select p.event_seq from rowbell.queue_start(builder) as s (start)
                    cross join rowbell.first_pending(s.start) p), 9223372036854775807);
end $$;

-- Gives turns to the next 5,000 jobs before that event, unless one tenant has them all and nobody else waits. The
-- newest jobs after that event get them too. Only a change of a root gets one: a child's job does not name its root,
-- which may have an earlier job. In a tracker, which reads the present rows, each job gets one.
create or replace function rowbell.builder_give_turns(queue rowbell.fair_queues, oldest bigint) returns void
language plpgsql as $$
declare
  builder constant int := queue.subscription_id;
  types   constant int[] := (
    select rowbell.table_type_ids(o.source ->> 'from') from rowbell.built_types() o
     where o.subscription_id = builder and not o.source ? 'track' limit 1);
  ahead   constant text := (select rowbell.scope_tenant(e.scope) from rowbell.events e where e.seq = oldest);
  next    record;
begin
  with pending (seq) as materialized (select rowbell.builder_pending(builder))
  select max(j.event_seq) filter (where j.is_next) as last,
         array_agg(j.event_seq) filter (where e.takes and j.is_next) as seqs,
         array_agg(j.event_seq) filter (where e.takes and not j.is_next) as beyond,
         bool_or(e.takes and j.is_next and e.tenant is distinct from ahead) as is_mixed
    into next
    from ((select k.event_seq, true as is_next from rowbell.jobs k
            where k.subscription_id = builder and k.event_seq >= greatest(queue.checked_seq + 1, oldest)
              and k.event_seq < (table pending) and oldest is not null order by k.event_seq limit 5000)
          union all
          select k.event_seq, false
            from (select n.event_seq from rowbell.jobs n where n.subscription_id = builder
                     and n.event_seq > (table pending) order by n.event_seq desc limit 1000) k
           where (select true from rowbell.turns_of_job(builder, k.event_seq) limit 1) is null) j
   cross join lateral (select x.type_id = any (types) is not false as takes, rowbell.scope_tenant(x.scope) as tenant
                         from rowbell.events x where x.seq = j.event_seq offset 0) e;
  next.seqs := next.beyond || case when next.is_mixed or next.seqs is not null and exists (
    select from rowbell.turns_ahead(builder, now()) t where t.job is not null and t.event_seq <= queue.checked_seq)
    then next.seqs end;
  perform rowbell.turns_give(builder, next.seqs) where next.seqs is not null;
  update rowbell.fair_queues q set checked_seq = next.last where q.subscription_id = builder and next.last is not null;
end $$;

-- Returns those of these jobs whose subjects have an earlier event that waits for a relay, from `pending` on. No index
-- has these subjects, so it reads the events. Returns NULL if that takes a fifth of the timeout.
create or replace function rowbell.builder_jobs_held(seqs bigint[], pending bigint) returns bigint[]
language plpgsql stable as $$
declare
  most constant int := 50000;
  held bigint[] := '{}'::bigint[];
  step record;
begin
  while not rowbell.timeout_is_used(0.2) loop
    with jobs as materialized (
      select job as seq, (select x.subject from rowbell.events x where x.seq = job) from unnest(seqs) as job),
    waiting as materialized (
      select count(*) as events, max(w.seq) as last, array_agg(w.seq) filter (where w.is_ours) as ours
        from (select e.seq, e.subject in (select k.subject from jobs k) as is_ours from rowbell.events e
               where e.fanned_out_at is null and e.poisoned_at is null and e.retry_at is null
                 and e.seq between pending and (select max(k.seq) from jobs k) order by e.seq limit most) w)
    select w.events, w.last, array(
             select distinct k.seq from unnest(w.ours) as earlier join jobs k on k.seq > earlier
                and k.subject = (select x.subject from rowbell.events x where x.seq = earlier)) as held
      into step from waiting w;
    held := held || step.held;
    if step.events < most then
      return held;
    end if;
    pending := step.last + 1;
  end loop;
  return null;
end $$;

-- Lets these jobs wait until they are the oldest. Their turns go below each first_lap, and only keep their subjects.
create or replace function rowbell.builder_forfeit_turns(builder int, seqs bigint[]) returns void
language plpgsql strict as $$
begin
  update rowbell.turns t set lap = -1 where t.ctid = any (array(
    select k.turn from unnest(seqs) as seq cross join rowbell.turns_of_job(builder, seq) k));
end $$;

-- Returns the first seq from which the root of a job must not overtake, if the jobs `going` do. Turns cannot tell: a
-- job has none if it has come after builder_give_turns has passed its seq, as after a late commit or a retry. The index
-- has a subject's whole history, so a root with very many events does not overtake at all.
create or replace function rowbell.builder_barrier(builder int, job bigint, going bigint[]) returns bigint
language plpgsql stable as $$
declare
  most constant int := 1000;
  root constant text := (select e.subject from rowbell.events e where e.seq = job);
begin
  return (
    select case when count(*) = most then 0 else min(h.seq) filter (where h.subject = root and (
             select h.seq <> all (going) from rowbell.jobs j
              where j.subscription_id = builder and j.event_seq = h.seq)) end
      from (select e.seq, e.subject from rowbell.events e
             where left(e.subject, 100) collate "C" = left(root, 100)
               and e.fanned_out_at is not null and e.subject is not null limit most) h);
end $$;

-- INTERNAL for dispatcher.
-- Locks and returns the jobs that overtake a builder's `oldest` ones, which the caller has locked, or NULL. As in
-- builder_take, they are new, and follow all earlier jobs of their subjects.
--   failed  jobs that have just overtaken, and need a claim. Then it only keeps them from doing so again.
create or replace function rowbell.builder_overtakers(
  builder int, most int, oldest bigint[], failed bigint[] default null)
returns bigint[]
language plpgsql security definer set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan
set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off set jit = off as $$
declare
  last       constant bigint := coalesce(oldest[cardinality(oldest)], 0);
  is_tracker constant boolean := exists (select from rowbell.trackers k where k.subscription_id = builder);
  queue      rowbell.fair_queues;
  front      record;
  began      timestamptz;
  may_search boolean;
  jobs       record;
begin
  if (select s.kind in ('builder', 'tracker') from rowbell.subscriptions s where s.id = builder) is not true then
    return null;
  elsif failed is not null then
    perform rowbell.builder_forfeit_turns(builder, failed);
    return null;
  elsif not exists (select from rowbell.jobs j where j.subscription_id = builder and j.event_seq > last
                       and j.event_seq >= (select rowbell.queue_start(builder)) order by j.event_seq offset 200)
        and not exists (select from rowbell.jobs j where j.subscription_id = builder and j.event_seq > (
                          select rowbell.builder_pending(builder)))
        or not (is_tracker or rowbell.has_subject_index()) then
    return null;
  end if;
  insert into rowbell.fair_queues (subscription_id)
    select builder where (select true from rowbell.fair_queues q where q.subscription_id = builder) is null;
  select * into queue from rowbell.fair_queues q where q.subscription_id = builder for update;   -- see turns_tend
  if not found then
    return null;
  end if;
  perform rowbell.builder_give_turns(queue, oldest[1]);
  if queue.was_overtaken and oldest <> '{}' then
    update rowbell.fair_queues q set was_overtaken = false where q.subscription_id = builder;
    return null;
  end if;
  select array_agg(t.turn) filter (where t.job is null) as stale,
         array_agg(t.event_seq) filter (where t.job is not null) as seqs
    into front
    from (select a.*, count(a.job) over (rows unbounded preceding) as nth
            from rowbell.turns_ahead(builder, now()) a limit 10 * most) t
   where t.nth <= most;
  perform rowbell.turns_delete(trim_array(front.stale, 1)) where front.stale is not null;   -- the last marks the lap
  if front.seqs is null then
    return null;
  end if;
  began := clock_timestamp();
  may_search := (queue.rests_until between began and began + '1 min') is not true;
  with held (seqs, pending) as materialized (   -- in the snapshot of the other checks
    select case when p.seq > all (front.seqs) then '{}'
                when may_search then rowbell.builder_jobs_held(front.seqs, p.seq) end, p.seq
      from rowbell.builder_pending(builder) as p (seq)),
  ahead as materialized (
    select seq, (select t.subject from rowbell.turns_of_job(builder, seq) t limit 1) as subject
      from (select distinct unnest(front.seqs)) as f (seq), held h
     where seq > last and (seq < h.pending or h.seqs is not null)),
  fit as materialized (
    select a.seq from ahead a cross join lateral (
      select from rowbell.jobs k
       where k.subscription_id = builder and k.event_seq = a.seq and k.lease_until is null
         and k.attempts | k.uncounted | k.lost = 0 for update skip locked) j
     where not rowbell.builder_job_is_behind(builder, a.seq) and a.seq not in (select unnest(h.seqs) from held h)),
  subjects as materialized (   -- each with its first job that stays behind
    select s.seqs, case when is_tracker
                        then (select o.event_seq
                                from rowbell.turns_of_subject(builder, s.subject, coalesce(oldest[1], 0)) o
                               where o.event_seq not in (table fit) limit 1)
                        else rowbell.builder_barrier(builder, s.seqs[1], array(table fit)) end as barrier
      from (select a.subject, array_agg(a.seq) as seqs from ahead a group by a.subject) s)
  select array_agg(seq order by seq) filter (where (seq >= s.barrier) is not true) as taken,
         array_agg(seq) filter (where seq >= s.barrier) as hindered,
         (select may_search and h.pending < any (front.seqs) from held h) as has_searched
    into jobs from subjects s cross join unnest(s.seqs) as seq;
  perform rowbell.builder_forfeit_turns(builder, jobs.hindered);
  update rowbell.fair_queues q   -- that search gets a tenth of the time
     set was_overtaken = jobs.taken is not null,
         rests_until = case when jobs.has_searched then began + 10 * (clock_timestamp() - began) else q.rests_until end
   where q.subscription_id = builder and (jobs.taken is not null or jobs.has_searched);
  return jobs.taken;
end $$;
