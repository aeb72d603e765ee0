-- Leases jobs to workers (docs/delivery/workers.md). The rules at the top of worker_finish.sql apply here too.
--
-- A subscription has any number of workers and no leader. So a fetch locks what it takes, and skips what others have locked.

-- Locks free slots, at most one for each job that could be fetched, and returns their rows. Counting the running jobs instead would
-- miss the fetches that are not committed yet.
create or replace function rowbell.worker_lock_slots(worker_id int, max_in_flight int, qty int, clock timestamptz) returns tid[]
language plpgsql as $$
declare
  locked constant tid[] := array(
    select l.at
      from (select s.ctid as at, s.lease_token from rowbell.worker_slots s
             where s.subscription_id = worker_id and s.slot <= max_in_flight
               and (select j.lease_token = s.lease_token and j.lease_until >= clock from rowbell.jobs j
                     where j.subscription_id = worker_id and j.event_seq = s.event_seq) is not true offset 0) free
     cross join lateral (   -- the token differs if another fetch took the slot after our snapshot
       select k.ctid as at from rowbell.worker_slots k where k.ctid = free.at and k.lease_token = free.lease_token for update skip locked) l
     limit (select count(*) from (select from rowbell.jobs j
                                   where j.subscription_id = worker_id and j.event_seq >= (select rowbell.queue_start(worker_id))
                                     and (j.lease_until is null or j.lease_until < clock) limit qty) ready));
begin
  -- A lease may have been extended between that snapshot and the lock.
  return array(select s.ctid from rowbell.worker_slots s
                where s.ctid = any (locked)
                  and (select j.lease_token = s.lease_token and j.lease_until >= clock from rowbell.jobs j
                        where j.subscription_id = worker_id and j.event_seq = s.event_seq) is not true);
end $$;

-- Moves jobs that follow an open job of their subject to jobs_waiting, so that fetches no longer read them. That job may be ending in
-- another transaction, which cannot see the moved rows and would not unblock them. So the first follower of each subject stays ready.
create or replace function rowbell.worker_block(worker_id int, followers tid[]) returns void
language plpgsql as $$
declare
  subjects text[];
begin
  select array_agg(m.subject) into subjects
    from rowbell.jobs_set_aside(array(select k.ctid from rowbell.jobs k where k.ctid = any (followers) for update skip locked), 'held', behind => true) m;
  perform rowbell.jobs_unblock(worker_id, subjects);
end $$;

-- Returns the seq below which the jobs of an ordered worker may run. A test that has called make_jobs waits for no relay.
create or replace function rowbell.worker_horizon(lowest bigint) returns table (event_seq bigint)
language sql stable
begin atomic
  select coalesce((select p.event_seq from rowbell.first_pending(lowest) p
                    where rowbell.test_commit_seq() is null), 9223372036854775807);
end;

-- Locks the first open job of up to qty subjects, and returns their seqs. The order is that of jobs/queue_rules.sql.
-- One snapshot decides which jobs are first, so a job that moves between the tables is seen in one of them.
create or replace function rowbell.worker_lock_first(worker_id int, qty int, clock timestamptz) returns bigint[]
language plpgsql as $$
declare
  job       record;
  subjects  text[] := '{}';   -- whose first job was seen
  heads     bigint[] := '{}';
  followers tid[] := '{}';
  long_wait boolean := false;
begin
  for job in
      with start (seq) as materialized (select rowbell.queue_start(worker_id))
      select j.at, j.free, j.subject,
             (select w.event_seq < j.event_seq from rowbell.subject_first_waiting(worker_id, j.subject) w) as follows_waiting,
             (select a.event_seq < j.event_seq from rowbell.subject_first_failed(j.subject) a) as follows_event
        from (select k.ctid as at, k.event_seq, k.lease_until is null or k.lease_until < clock as free,
                     (select e.subject from rowbell.events e where e.seq = k.event_seq) as subject
                from rowbell.jobs k
               where k.subscription_id = worker_id and k.event_seq >= (table start)
                 and k.event_seq < (select h.event_seq from start cross join rowbell.worker_horizon(start.seq) h)
               order by k.event_seq limit 5000) j loop
    if job.follows_waiting or job.subject = any (subjects) then
      continue when not job.free;
      followers := followers || job.at;
      long_wait := long_wait or job.follows_waiting is true;
    else
      subjects := subjects || job.subject;
      continue when not job.free or job.follows_event;
      heads := heads || array(select k.event_seq from rowbell.jobs k
                               where k.ctid = job.at and (k.lease_until is null or k.lease_until < clock) for update skip locked);
      exit when cardinality(heads) >= qty;
    end if;
  end loop;
  -- Skipping a few followers of running jobs is cheaper than moving them twice.
  if long_wait or cardinality(followers) > cardinality(subjects) + 100 then
    perform rowbell.worker_block(worker_id, followers);
  end if;
  return heads;
end $$;

-- PUBLIC for subscribe, operator.
-- Leases up to qty (1 to 1,000) jobs of one of the caller's worker subscriptions, oldest first, and returns their events. It returns
-- at most 1 MiB of data, or one larger event. It does not wait for jobs or for other workers. A paused subscription returns no rows.
-- Errors: 42704 if the caller has no such subscription; 22023 if qty or lease (up to 1 day) is out of range;
-- 55000 if the database is a copy that waits.
create or replace function rowbell.worker_fetch(subscription text, qty int default 1, lease interval default '1 minute',
                                               ticket text default rowbell.caller_ticket(), kept bigint default rowbell.lastval_kept())
returns table (token uuid, id uuid, type text, subject text, scope text, data jsonb, attempt int, lease_until timestamptz,
               occurred_at timestamptz)
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
  return query select j.token, j.id, j.type, j.subject, j.scope, j.data, j.attempt, j.lease_until, j.occurred_at
                 from rowbell.worker_round(subscription, '{}', qty, lease, ticket, kept) j where j.token is not null;
end $$;

-- PUBLIC for subscribe, operator.
-- True if this job was fetched alone, because its last three leases expired. It may be what crashes the worker, so fetch no other job
-- into the same process until it has ended. False if the token is stale.
create or replace function rowbell.worker_alone(token uuid, ticket text default rowbell.caller_ticket()) returns boolean
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
begin
  return (rowbell.worker_job(rowbell.caller_of(ticket), token)).lost >= :JOB_MOST_LOST is true;
end $$;

-- PUBLIC for subscribe, operator.
-- True if an active worker subscription has jobs that wait only for a fetch. With a rate or max_in_flight, a fetch can
-- be empty nevertheless. So a worker that stops at an empty queue asks this first.
create or replace function rowbell.worker_has_jobs(subscription text, ticket text default rowbell.caller_ticket())
returns boolean
language plpgsql security definer set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan
set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off set jit = off as $$
declare
  caller constant name := rowbell.caller_of(ticket);
  worker constant record := rowbell.worker_find(caller, subscription);
begin
  return worker.active and (worker.has_held is true or exists (
    select from rowbell.jobs j
     where j.subscription_id = worker.id and j.event_seq >= (select rowbell.queue_start(worker.id))
       and (j.lease_until is null or j.lease_until < clock_timestamp())));
end $$;

-- PUBLIC for subscribe, operator.
-- True if this job has no retries left, so that a failure of this attempt poisons it. False if the token is stale.
create or replace function rowbell.worker_is_last_attempt(token uuid, ticket text default rowbell.caller_ticket())
returns boolean
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  job constant rowbell.jobs := rowbell.worker_job(rowbell.caller_of(ticket), token);
begin
  return job.event_seq is not null and rowbell.worker_retry_delay(job) is null;
end $$;

-- PUBLIC for subscribe, operator.
-- Returns the traceparent of the transaction that wrote this job's event. NULL if it had none, or if the token is stale.
create or replace function rowbell.worker_traceparent(token uuid, ticket text default rowbell.caller_ticket())
returns text
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
begin
  return rowbell.writer_trace((rowbell.worker_job(rowbell.caller_of(ticket), token)).event_seq);
end $$;
