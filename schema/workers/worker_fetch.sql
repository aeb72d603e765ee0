-- Leases jobs to workers (docs/workers.md). The rules at the top of worker_finish.sql apply here too.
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

-- Locks the first open job of up to qty subjects, and returns their seqs. The order is that of dispatcher/store/sql/job_claim_ordered.sql.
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
      select j.at, j.free, j.subject,
             (select k.event_seq < j.event_seq from rowbell.jobs_waiting k
               where k.subscription_id = worker_id and k.subject >= j.subject and k.subject <= j.subject and k.state <> 'cancelled'
               order by k.subject, k.event_seq limit 1) as follows_waiting,
             (select a.event_seq < j.event_seq from rowbell.events_set_aside a
               where a.subject between j.subject and j.subject order by a.subject, a.event_seq limit 1) as follows_event
        from (select k.ctid as at, k.event_seq, k.lease_until is null or k.lease_until < clock as free,
                     (select e.subject from rowbell.events e where e.seq = k.event_seq) as subject
                from rowbell.jobs k
               where k.subscription_id = worker_id and k.event_seq >= (select rowbell.queue_start(worker_id))
                 and k.event_seq < coalesce((select e.seq from rowbell.events e
                                              where e.fanned_out_at is null and e.poisoned_at is null and e.retry_at is null
                                                and e.seq >= (select rowbell.queue_start(worker_id))
                                              order by e.seq limit 1), 9223372036854775807)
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

-- Poisons a locked job whose values its owner may not have, and records that as an attempt.
create or replace function rowbell.worker_refuse(job rowbell.jobs, reason text, stamp bigint, kept bigint) returns void
language plpgsql as $$
begin
  job.attempts := least(job.attempts + 1, 32000);
  job.lease_token := stamp;
  perform rowbell.worker_note_failure(job, 'rejected', reason);
  perform rowbell.worker_set_aside(job, 'rejected', null, kept);
end $$;

-- PUBLIC
-- worker_complete(done, strict => false) and then worker_fetch, at the cost of one call. Stale tokens are ignored.
create or replace function rowbell.worker_next(subscription text, done uuid[], qty int default 1, lease interval default '1 minute',
                                              ticket text default rowbell.caller_ticket(), kept bigint default rowbell.lastval_kept())
returns table (token uuid, id uuid, type text, subject text, scope text, data jsonb, attempt int, lease_until timestamptz,
               occurred_at timestamptz)
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set jit = off set plan_cache_mode = force_generic_plan
set enable_sort = off as $$   -- for has_held: see held.sql
declare
  -- A job that crashes its worker also loses the rest of its batch. So it is fetched alone before it is poisoned.
  lost_before_alone  constant int := 3;   -- as in worker_alone
  lost_before_poison constant int := 6;
  last_attempt       constant int := 32000;   -- as in dispatcher/store/sql/job_claim_found.sql
  max_bytes constant int := 1048576;
  caller    constant name := rowbell.caller_of(ticket);
  bits      constant varbit := ('x' || encode(uuid_send(done[1]), 'hex'))::varbit;   -- see worker_token
  done_seq  bigint;
  ended     bigint[];
  clock     timestamptz;
  until     timestamptz;
  stamp     bigint;
  worker    record;
  slots     tid[];
  heads     bigint[];
  taken     tid[] := '{}';
  bytes     bigint := 0;
  at        tid;
  lost      int;   -- attempts that were lost in a row
  expired   boolean;
  type_id   int;
  named_id  int;   -- the id of `type`
  reader    rowbell.subscriptions;   -- only if it takes values or the context
  denied    text;
begin
  if (qty between 1 and 1000) is not true then
    raise exception 'rowbell: qty must be 1 to 1000, not %', qty using errcode = 'invalid_parameter_value';
  end if;
  select s.id, s.state, s.ordered, (s.settings -> 'max_in_flight')::int as max_in_flight, s.settings ?| '{include,context}' as takes_values,
         (select true from rowbell.jobs_waiting w
           where w.subscription_id between s.id and s.id and w.state = 'held' and not w.blocked
           order by w.subscription_id, w.event_seq limit 1) as has_held
    into worker from rowbell.subscriptions s
   where s.name = subscription and s.kind = 'worker' and (s.owner = caller or rowbell.may_manage(caller, s.owner));
  if not found then
    raise exception 'rowbell: role % has no worker subscription named %', quote_ident(caller), quote_nullable(subscription)
      using errcode = 'undefined_object', hint = 'See rowbell subscription add worker, and rowbell subscription set-owner.';
  elsif worker.takes_values then
    select * into reader from rowbell.subscriptions s where s.id = worker.id;
    if reader.settings ? 'include' and reader.owner <> caller then
      perform rowbell.acts_as_check('rowbell', caller, reader.owner, format('subscription %s reads row values', reader.name));
    end if;
  end if;

  -- A single token of this subscription needs no grouping, and no second check of the caller's rights.
  if cardinality(done) = 1 and bits::bit(32)::int = worker.id then
    done_seq := (bits << 32)::bit(64)::bigint;
    ended := rowbell.worker_end_jobs(worker.id, worker.ordered, (bits << 96)::bit(32), array[done_seq], done_seq, done_seq);
  elsif done <> '{}' then
    done := rowbell.worker_end(caller, done);
  end if;

  clock := clock_timestamp();
  until := rowbell.worker_lease_end(lease);
  stamp := date_part('epoch', clock) * 1e6;
  if worker.state <> 'active' then
    return;
  end if;
  if worker.has_held then
    perform rowbell.release_held(worker.id, 0, case when worker.ordered then 1000 else qty end);
  end if;
  if worker.max_in_flight is not null then
    slots := rowbell.worker_lock_slots(worker.id, worker.max_in_flight, qty, clock);
    qty := cardinality(slots);
  end if;
  if worker.ordered and qty > 0 then
    heads := rowbell.worker_lock_first(worker.id, qty, clock);
    qty := cardinality(heads);
  end if;

  lease_until := until;
  for at, expired, lost, token, attempt, id, type_id, subject, scope, data, occurred_at in
      select j.ctid, j.lease_until is not null, j.lost, rowbell.worker_token(j.subscription_id, j.event_seq, stamp),
             least(j.attempts + 1, last_attempt), rowbell.event_id(e.occurred_at, j.event_seq), e.type_id, e.subject, e.scope, e.data,
             e.occurred_at
        from (select k.ctid, k.subscription_id, k.event_seq, k.lease_until, k.lost::int, k.attempts from rowbell.jobs k
               where k.subscription_id = worker.id and (k.lease_until is null or k.lease_until < clock)
                 and k.event_seq >= (select coalesce(heads[1], rowbell.queue_start(worker.id)))
                 and (heads is null or k.event_seq = any (heads))
               order by k.event_seq limit qty for update skip locked) j
        left join lateral (
          select v.type_id, v.subject, v.scope, v.occurred_at,
                 coalesce(v.data, jsonb_build_object('table', (select left(t.type, -1 - length(v.op)) from rowbell.event_types t where t.id = v.type_id),
                                                     'key', coalesce(v.key, ''), 'op', v.op)) as data
            from rowbell.events v where v.seq = j.event_seq offset 0) e on true loop
    if expired then
      lost := lost + 1;
    end if;
    if worker.takes_values and id is not null then
      select v.data, v.denied into data, denied from rowbell.values_of_job(reader, rowbell.event_seq(id)) v;
    end if;
    if qty > 1 then
      bytes := bytes + case when lost >= lost_before_poison then 0
                            when lost >= lost_before_alone then max_bytes
                            else octet_length(concat(data, subject)) end;
      exit when bytes > max_bytes and taken <> '{}';
    end if;
    if expired then
      perform rowbell.worker_note_failure(j, 'lost', 'the lease expired') from rowbell.jobs j where j.ctid = at;
    end if;
    if lost >= lost_before_poison or id is null then   -- id is NULL if the event was deleted by hand
      perform rowbell.worker_set_aside(j, case when id is null then 'rejected' else 'lost' end, null, kept) from rowbell.jobs j where j.ctid = at;
      continue;
    elsif denied is not null then
      perform rowbell.worker_refuse(j, denied, stamp, kept) from rowbell.jobs j where j.ctid = at;
      continue;
    elsif type_id is distinct from named_id then
      select t.id, t.type into named_id, type from rowbell.event_types t where t.id = type_id;
    end if;
    taken := taken || at;
    return next;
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

-- PUBLIC
-- Leases up to qty (1 to 1,000) jobs of one of the caller's worker subscriptions, oldest first, and returns their events. It returns
-- at most 1 MiB of data, or one larger event. It does not wait for jobs or for other workers. A paused subscription returns no rows.
-- Errors: 42704 if the caller has no such subscription; 22023 if qty or lease (up to 1 day) is out of range.
create or replace function rowbell.worker_fetch(subscription text, qty int default 1, lease interval default '1 minute',
                                               ticket text default rowbell.caller_ticket(), kept bigint default rowbell.lastval_kept())
returns table (token uuid, id uuid, type text, subject text, scope text, data jsonb, attempt int, lease_until timestamptz,
               occurred_at timestamptz)
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
  return query select * from rowbell.worker_next(subscription, '{}', qty, lease, ticket, kept);
end $$;

-- PUBLIC
-- True if this job was fetched alone, because its last three leases expired. It may be what crashes the worker, so fetch no other job
-- into the same process until it has ended. False if the token is stale.
create or replace function rowbell.worker_alone(token uuid, ticket text default rowbell.caller_ticket()) returns boolean
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  caller constant name := rowbell.caller_of(ticket);
  lease  record;
begin
  select * into lease from rowbell.worker_leases(caller, array[token]);
  return exists (select from rowbell.jobs j
                  where j.subscription_id = lease.subscription_id and j.event_seq = lease.lowest and j.lease_token::bit(32) = lease.stamp
                    and j.lost >= 3);
end $$;
