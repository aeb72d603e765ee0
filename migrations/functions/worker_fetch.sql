-- Leases jobs to workers (docs/workers.md). The rules at the top of worker_finish.sql apply here too.
--
-- A subscription has any number of workers and no leader. So a fetch locks what it takes, and skips what others have locked.

-- Locks free slots, at most one for each job that could be fetched, and returns their rows. Counting the running jobs instead would
-- miss the fetches that are not committed yet.
create or replace function rowbell.worker_lock_slots(worker_id int, max_in_flight int, qty int, clock timestamptz) returns tid[]
language plpgsql as $$
begin
  return array(
    select l.at
      from (select s.ctid as at, s.lease_token from rowbell.worker_slots s
             where s.subscription_id = worker_id and s.slot <= max_in_flight
               and (select j.lease_token = s.lease_token and j.lease_until >= clock from rowbell.jobs j
                     where j.subscription_id = worker_id and j.event_seq = s.event_seq) is not true offset 0) free
     cross join lateral (   -- the token differs if another fetch took the slot after our snapshot
       select k.ctid as at from rowbell.worker_slots k where k.ctid = free.at and k.lease_token = free.lease_token for update skip locked) l
     limit (select count(*) from (select from rowbell.jobs j
                                   where j.subscription_id = worker_id and (j.lease_until is null or j.lease_until < clock) limit qty) ready));
end $$;

-- Makes the oldest jobs that a pause has held ready again.
create or replace function rowbell.worker_release_held(worker_id int, most int) returns void
language plpgsql as $$
begin
  with released as (
    delete from rowbell.jobs_waiting w
     where w.ctid = any (array(select k.ctid from rowbell.jobs_waiting k
                                where k.subscription_id = worker_id and k.state = 'held' and not k.blocked
                                order by k.event_seq limit most for update skip locked))
    returning w.*)
  insert into rowbell.jobs (subscription_id, event_seq, attempts, uncounted)
    select r.subscription_id, r.event_seq, r.attempts, r.uncounted from released r on conflict do nothing;
end $$;

-- Moves jobs that follow an open job of their subject to jobs_waiting, so that fetches no longer read them. That job may be ending in
-- another transaction, which cannot see the moved rows and would not unblock them. So the first follower of each subject stays ready.
create or replace function rowbell.worker_block(worker_id int, followers tid[]) returns void
language plpgsql as $$
declare
  seqs bigint[];
begin
  with moved as (
    delete from rowbell.jobs j
     where j.ctid = any (array(select k.ctid from rowbell.jobs k where k.ctid = any (followers) for update skip locked))
    returning j.*),
  blocked as (
    insert into rowbell.jobs_waiting (subscription_id, event_seq, state, attempts, uncounted, subject, blocked)
    select worker_id, m.event_seq, 'held', m.attempts, m.uncounted, (select e.subject from rowbell.events e where e.seq = m.event_seq), true
      from moved m on conflict do nothing)
  select array_agg(m.event_seq) into seqs from moved m;
  perform rowbell.worker_unblock(worker_id, seqs);
end $$;

-- Locks the first open job of up to qty subjects, and returns their rows. The order is that of dispatcher/store/sql/job_claim_ordered.sql.
-- One snapshot decides which jobs are first, so a job that moves between the tables is seen in one of them.
create or replace function rowbell.worker_lock_heads(worker_id int, qty int, clock timestamptz) returns tid[]
language plpgsql as $$
declare
  job       record;
  subjects  text[] := '{}';   -- whose first job was seen
  heads     tid[] := '{}';
  followers tid[] := '{}';
  long_wait boolean := false;
begin
  for job in
      select j.at, j.free, j.subject,
             (select k.event_seq < j.event_seq from rowbell.jobs_waiting k
               where k.subscription_id = worker_id and k.subject >= j.subject and k.subject <= j.subject and k.state <> 'cancelled'
               order by k.subject, k.event_seq limit 1) as follows_waiting,
             (select min(a.event_seq + 0) < j.event_seq from rowbell.events_set_aside a where a.subject = j.subject) as follows_event
        from (select k.ctid as at, k.event_seq, k.lease_until is null or k.lease_until < clock as free,
                     (select e.subject from rowbell.events e where e.seq = k.event_seq) as subject
                from rowbell.jobs k
               where k.subscription_id = worker_id
                 and k.event_seq < coalesce((select e.seq from rowbell.events e
                                              where e.fanned_out_at is null and e.poisoned_at is null and e.retry_at is null
                                              order by e.seq limit 1), 9223372036854775807)
               order by k.event_seq limit 5000) j loop
    if job.follows_waiting or job.subject = any (subjects) then
      continue when not job.free;
      followers := followers || job.at;
      long_wait := long_wait or job.follows_waiting is true;
    else
      subjects := subjects || job.subject;
      continue when not job.free or job.follows_event;
      heads := heads || array(select k.ctid from rowbell.jobs k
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

-- Leases the oldest of the locked jobs, as many as fit in one batch, and assigns the locked slots to them.
create or replace function rowbell.worker_lease(locked tid[], slots tid[], until timestamptz, kept bigint)
returns table (token uuid, id uuid, type text, subject text, scope text, data jsonb, attempt int, lease_until timestamptz,
               occurred_at timestamptz)
language plpgsql as $$
declare
  -- A job that crashes its worker also loses the rest of its batch. So it is fetched alone before it is poisoned.
  lost_before_alone  constant int := 3;
  lost_before_poison constant int := 6;
  last_attempt       constant int := 32000;   -- as in dispatcher/store/sql/job_claim_found.sql
  max_bytes constant int := 1048576;
  stamp     constant bigint := date_part('epoch', clock_timestamp()) * 1e6;
  bytes     bigint := 0;
  taken     tid[] := '{}';
  at        tid;
  expired   boolean;
  lost      int;
begin
  for at, expired, lost, token, attempt, lease_until, id, type, subject, scope, data, occurred_at in
      select j.at, j.expired, j.lost + j.expired::int, rowbell.worker_token(j.subscription_id, j.event_seq, stamp),
             least(j.attempts + 1, last_attempt), until, e.*
        from (select k.ctid as at, k.lease_until is not null as expired, k.*
                from rowbell.jobs k where k.ctid = any (locked) order by k.event_seq + 0) j
        left join lateral (
          select rowbell.event_id(v.occurred_at, v.seq), (select t.type from rowbell.event_types t where t.id = v.type_id), v.subject, v.scope,
                 coalesce(v.data, jsonb_build_object('table', coalesce(left(v.subject, -1 - length(v.key)), v.subject),
                                                     'key', coalesce(v.key, ''), 'op', v.op)), v.occurred_at
            from rowbell.events v where v.seq = j.event_seq limit 1) e on true loop
    bytes := bytes + case when lost >= lost_before_poison then 0
                          when lost >= lost_before_alone then max_bytes
                          else octet_length(concat(data, subject)) end;
    exit when bytes > max_bytes and taken <> '{}';
    if expired then
      perform rowbell.worker_note_failure(j, 'lost', 'the lease expired') from rowbell.jobs j where j.ctid = at;
    end if;
    if lost >= lost_before_poison or id is null then   -- id is NULL if the event was deleted by hand
      perform rowbell.worker_set_aside(j, case when id is null then 'rejected' else 'lost' end, null, kept) from rowbell.jobs j where j.ctid = at;
    else
      taken := taken || at;
      return next;
    end if;
  end loop;
  if slots is not null then
    update rowbell.worker_slots s
       set lease_token = stamp, event_seq = (select j.event_seq from rowbell.jobs j where j.ctid = taken[array_position(slots, s.ctid)])
     where s.ctid = any (slots[:cardinality(taken)]);
  end if;
  update rowbell.jobs j
     set lease_until = until, lease_token = stamp, attempts = least(j.attempts + 1, last_attempt),
         uncounted = greatest(j.uncounted + (j.lease_until is not null)::int - greatest(j.attempts + 1 - last_attempt, 0), 0),
         lost = j.lost + (j.lease_until is not null)::int
   where j.ctid = any (taken);
end $$;

-- Leases up to qty (1 to 1,000) jobs of one of the caller's worker subscriptions, oldest first, and returns their events. It returns
-- at most 1 MiB of data, or one larger event. It does not wait for jobs or for other workers. A paused subscription returns no rows.
-- Errors: 42704 if the caller has no such subscription; 22023 if qty or lease (up to 1 day) is out of range.
create or replace function rowbell.worker_fetch(subscription text, qty int default 1, lease interval default '1 minute',
                                               ticket text default rowbell.caller_ticket(), kept bigint default rowbell.lastval_kept())
returns table (token uuid, id uuid, type text, subject text, scope text, data jsonb, attempt int, lease_until timestamptz,
               occurred_at timestamptz)
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  caller constant name := rowbell.caller_of(ticket);
  clock  constant timestamptz := clock_timestamp();
  until  constant timestamptz := rowbell.worker_lease_end(lease);
  worker record;
  slots  tid[];
  locked tid[];
begin
  if (qty between 1 and 1000) is not true then
    raise exception 'rowbell.worker_fetch: qty must be 1 to 1000, not %', qty using errcode = 'invalid_parameter_value';
  end if;
  select s.id, s.state, s.ordered, (s.settings -> 'max_in_flight')::int as max_in_flight,
         (select true from rowbell.jobs_waiting w
           where w.subscription_id = s.id and w.state = 'held' and not w.blocked order by w.event_seq limit 1) as has_held
    into worker from rowbell.subscriptions s
   where s.name = subscription and s.kind = 'worker' and (s.owner = caller or rowbell.may_manage(caller, s.owner));
  if not found then
    raise exception 'rowbell.worker_fetch: role % has no worker subscription named %', quote_ident(caller), quote_nullable(subscription)
      using errcode = 'undefined_object', hint = 'See rowbell subscription add worker, and rowbell subscription set-owner.';
  elsif worker.state <> 'active' then
    return;
  end if;
  if worker.has_held then
    perform rowbell.worker_release_held(worker.id, case when worker.ordered then 1000 else qty end);
  end if;
  if worker.max_in_flight is not null then
    slots := rowbell.worker_lock_slots(worker.id, worker.max_in_flight, qty, clock);
    qty := cardinality(slots);
  end if;
  if worker.ordered and qty > 0 then
    locked := rowbell.worker_lock_heads(worker.id, qty, clock);
  else
    locked := array(select j.ctid from rowbell.jobs j
                     where j.subscription_id = worker.id and (j.lease_until is null or j.lease_until < clock)
                     order by j.event_seq limit qty for update skip locked);
  end if;
  if locked <> '{}' then
    return query select * from rowbell.worker_lease(locked, slots, until, kept);
  end if;
end $$;
