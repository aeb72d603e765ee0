-- The one call of a worker's loop: it ends the jobs that are done, and leases the next ones. The rules at the top of
-- worker_finish.sql apply here too. Each statement costs a worker several percent, so the steps use few.
--
-- `ticket` proves who is calling (access/caller.sql), and `kept` is the caller's lastval() (base/lastval.sql).

-- Finds the caller's worker subscription, or raises an error.
--   has_held     it has jobs that were held during a pause
--   takes_turns  it has the option fair
create or replace function rowbell.worker_find(
  caller name, subscription text, out id int, out active boolean, out ordered boolean, out takes_turns boolean,
  out settings jsonb, out has_held boolean)
language plpgsql as $$
begin
  select s.id, s.state = 'active' and exists (select from rowbell.original()), s.ordered,
         s.takes_turns and s.left_at is null, s.settings,   -- its held jobs would have their turns
         (select true from rowbell.jobs_waiting w   -- held.sql explains this form
           where w.subscription_id between s.id and s.id and w.state = 'held' and not w.blocked
           order by w.subscription_id, w.event_seq limit 1)
    into id, active, ordered, takes_turns, settings, has_held
    from rowbell.subscriptions s
   where s.name = subscription and s.kind in ('worker', 'pull')
     and (s.owner = caller or rowbell.may_manage(caller, s.owner));
  if not found then
    raise exception 'rowbell: role % has no worker subscription named %',
      quote_ident(caller), quote_nullable(subscription)
      using errcode = 'undefined_object',
            hint = 'See rowbell subscription add worker, and rowbell subscription set-owner.';
  end if;
end $$;

-- Returns the whole row of a subscription, for worker_read. Only its owner may fetch row values, not an operator.
-- for_document: the job at hand has one.
create or replace function rowbell.worker_reader(caller name, worker_id int, for_document boolean default false)
returns rowbell.subscriptions
language plpgsql as $$
declare
  reader rowbell.subscriptions;
begin
  select * into reader from rowbell.subscriptions s where s.id = worker_id;
  if (for_document or reader.settings ? 'include') and reader.owner <> caller then
    perform rowbell.acts_as_check('rowbell', caller, reader.owner,
                                  format('subscription %s reads row values', reader.name));
  end if;
  return reader;
end $$;

-- Returns the share of one fetch that a job fills, where 1 is all of it: 1 MiB of data. A job that was lost too often
-- fills it all, so that it runs alone. One that is about to be poisoned fills nothing. It fails if the data cannot be
-- sent as UTF-8. That a client's narrower encoding cannot hold it is no fault of the job.
create or replace function rowbell.worker_job_share(lost int, data jsonb, subject text) returns float8
language sql stable
return case when lost >= 2 * :JOB_MOST_LOST then 0
            when lost >= :JOB_MOST_LOST then 1
            else octet_length(convert_to(concat(data, subject), 'UTF8')) / 1048576::float8 end;

-- Records that the last attempt of a locked job was lost, if its lease has expired. Then it poisons the job if that has
-- happened too often, if its event was deleted by hand, or if its values are denied. Returns true if it must not run.
-- A pull endpoint loses its jobs as a webhook fails them, so these go on with their retry schedule.
create or replace function rowbell.worker_give_up(
  locked tid, lost int, has_event boolean, denied text, stamp bigint, kept bigint)
returns boolean
language plpgsql as $$
declare
  job   rowbell.jobs := (select j from rowbell.jobs j where j.ctid = locked);
  class text;
  polls constant boolean := rowbell.is_pull(job.subscription_id);
begin
  if rowbell.worker_settle(job) then
    return true;
  elsif job.lease_until is not null then
    perform rowbell.worker_note_failure(job, case when polls then 'timeout' else 'lost' end, 'the lease expired');
  end if;
  if not has_event then
    class := 'rejected';
  elsif lost >= 2 * :JOB_MOST_LOST and polls then
    perform rowbell.worker_set_aside(job, 'timeout', clock_timestamp() + rowbell.worker_retry_delay(job), kept);
    return true;
  elsif lost >= 2 * :JOB_MOST_LOST then
    class := 'lost';
  elsif denied is not null then   -- an attempt of its own keeps the reason
    class := 'rejected';
    job.attempts := rowbell.job_next_attempt(job.attempts);
    job.lease_token := stamp;
    perform rowbell.worker_note_failure(job, class, denied);
  else
    return false;
  end if;
  perform rowbell.worker_set_aside(job, class, null, kept);
  return true;
end $$;

-- Sets a locked job aside that could not be read, and returns true, unless the fault is the database's
-- (jobs/culprits.sql). reader is NULL if the job has no row values.
create or replace function rowbell.worker_blame(
  locked tid, reader rowbell.subscriptions, sql_state text, message text, kept bigint)
returns boolean
language plpgsql as $$
begin
  if not rowbell.job_may_cause(sql_state) then
    return false;
  end if;
  if reader.id is not null then
    perform rowbell.values_delivered(reader, array[(rowbell.job_made_up(null)).event_seq]);
  end if;
  perform rowbell.culprit_set_aside(j, 'running', sql_state, message) from rowbell.jobs j where j.ctid = locked;
  perform rowbell.lastval_put(kept);
  return true;
end $$;

-- Begins an attempt of these locked jobs. With max_in_flight, the nth job takes the nth of the locked slots.
create or replace function rowbell.worker_lease(taken tid[], slots tid[], until timestamptz, stamp bigint) returns void
language plpgsql as $$
begin
  if slots is not null then
    update rowbell.worker_slots s
       set lease_token = stamp,
           event_seq = (select j.event_seq from rowbell.jobs j where j.ctid = taken[array_position(slots, s.ctid)])
     where s.ctid = any (slots[:cardinality(taken)]);
  end if;
  update rowbell.jobs j
     set lease_until = until, lease_token = stamp, attempts = rowbell.job_next_attempt(j.attempts),
         uncounted = rowbell.job_next_uncounted(j.attempts, j.uncounted, j.lease_until is not null),
         lost = j.lost + (j.lease_until is not null)::int
   where j.ctid = any (taken);
end $$;

-- PUBLIC for subscribe, operator.
-- Does what worker_next does, and also returns what a worker's loop would have to ask for.
-- If no job is ready, it returns at most one row, whose token is NULL.
create or replace function rowbell.worker_round(
  subscription text, done uuid[], qty int default 1, lease interval default '1 minute',
  ticket text default rowbell.caller_ticket(), kept bigint default rowbell.lastval_kept())
returns table (token uuid, id uuid, type text, subject text, scope text, data jsonb, attempt int,
               lease_until timestamptz, occurred_at timestamptz, alone boolean, is_last_attempt boolean,
               has_more boolean, subscription_id int)
language plpgsql security definer set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan
set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off set jit = off as $$
declare
  caller  constant name := rowbell.caller_of(ticket);
  worker  record;
  reader  rowbell.subscriptions;
  clock   timestamptz;
  stamp   bigint;     -- identifies this fetch, in jobs.lease_token and in the tokens
  chooses boolean;    -- it does not just take the oldest jobs
  slots   tid[];      -- NULL without max_in_flight
  rate    float8;
  permits record;     -- from permits_lock
  turns   tid[];      -- from worker_lock_turns
  heads   bigint[];   -- the jobs that it has locked, in their order
  taken   tid[];
  filled  float8;
  job     tid;
  lost    int;        -- the job's attempts that were lost in a row
  seq     bigint;
  more    int;
  batch   record;     -- from worker_read
  known   bigint[];   -- its seqs
  denied  text;
  ignored text;
  may_have_document boolean;
  reads_documents   boolean;   -- the fetch has met one, and the caller may have it
begin
  if (qty between 1 and 1000) is not true then
    raise exception 'rowbell: qty must be 1 to 1000, not %', qty using errcode = 'invalid_parameter_value';
  end if;
  worker := rowbell.worker_find(caller, subscription);
  subscription_id := case when not worker.ordered then worker.id end;   -- see worker_horizon
  if worker.settings ?| '{include,context}' then
    reader := rowbell.worker_reader(caller, worker.id);
  end if;
  if done <> '{}' then
    ignored := rowbell.worker_end(caller, done, worker.id, worker.ordered);
  end if;
  clock := clock_timestamp();
  lease_until := rowbell.worker_lease_end(lease);

  -- Decide how many jobs may run, and lock them.
  if not worker.active then
    -- An error would undo `done`, so the next call raises it. A customer's poll is not told.
    if coalesce(done, '{}') = '{}' and rowbell.is_copy() and not rowbell.is_pull(worker.id) then
      raise exception 'rowbell: %', rowbell.copy_error() using errcode = 'object_not_in_prerequisite_state';
    end if;
    heads := '{}';
  elsif worker.has_held or worker.ordered or worker.takes_turns or worker.settings ?| '{max_in_flight,rate}' then
    chooses := true;
    rate := (worker.settings -> 'rate')::float8;
    if worker.has_held then
      if not worker.takes_turns or not rowbell.worker_release_turns(worker.id, worker.ordered, qty, clock)
         or worker.ordered then
        perform rowbell.release_held(worker.id, 0, case when worker.ordered then 1000 else qty end);
      end if;
    end if;
    if worker.settings ? 'max_in_flight' then
      slots := rowbell.worker_lock_slots(worker.id, (worker.settings -> 'max_in_flight')::int, qty, clock);
      qty := cardinality(slots);
    end if;
    if rate is not null then
      permits := rowbell.permits_lock(worker.id, rate, qty, clock);
      if rowbell.test_commit_seq() is null then   -- a test does not wait
        qty := cardinality(permits.places);
      end if;
    end if;
    if worker.ordered and qty > 0 then
      heads := case when worker.takes_turns then rowbell.worker_lock_first_turns(worker.id, qty, clock) else '{}' end;
      heads := case heads when '{}' then rowbell.worker_lock_first(worker.id, qty, clock) else heads end;
    elsif worker.takes_turns and qty > 0 then
      select t.seqs, t.turns into heads, turns from rowbell.worker_lock_turns(worker.id, qty, clock) t;
    end if;
  end if;
  if heads is null then
    heads := array(
      select k.event_seq from rowbell.jobs k
       where k.subscription_id = worker.id and (k.lease_until is null or k.lease_until < clock)
         and k.event_seq >= coalesce(   -- queue_start, without the cost of its call
               (select rowbell.order_start(h) from rowbell.subscription_state h
                 where h.subscription_id = worker.id and h.order_top > 0), 0)
       order by k.event_seq limit qty for update skip locked);
  end if;
  if heads = '{}' then   -- starting the next statement would cost more than all of this call so far
    return next;
    return;
  end if;

  -- The loop reads each event straight into the columns of the result.
  stamp := date_part('epoch', clock) * 1e6;
  filled := 0;
  for job, seq, lost, token, attempt, is_last_attempt, id, type, subject, scope, data, occurred_at, may_have_document in
      select j.ctid, head.seq, j.lost + j.expired::int, rowbell.worker_token(worker.id, head.seq, stamp),
             rowbell.job_next_attempt(j.attempts),
             rowbell.worker_retry_ms(worker.settings, j.attempts + 1, j.uncounted + j.expired::int) is null,
             rowbell.event_id(e.occurred_at, head.seq), e.type, e.subject, e.scope,
             coalesce(e.data, rowbell.event_address(e.type, e.key, e.op)), e.occurred_at, e.is_object
        from (select unnest(heads)) as head (seq)
       cross join lateral (select k.ctid, k.lease_until is not null as expired, k.lost, k.attempts, k.uncounted
                             from rowbell.jobs k
                            where k.subscription_id = worker.id and k.event_seq = head.seq offset 0) j
        left join lateral (select v.subject, v.scope, v.data, v.key, v.op, v.occurred_at,
                                  rowbell.may_have_document(v) as is_object,
                                  (select t.type from rowbell.event_types t where t.id = v.type_id)
                             from rowbell.events v where v.seq = head.seq offset 0) e on true loop
    if may_have_document then
      occurred_at := coalesce(rowbell.cause_time(seq), occurred_at);   -- as in event_time
      if reads_documents is not true then
        reads_documents := exists (select from rowbell.event_sources(seq));
        reader := case when reads_documents then rowbell.worker_reader(caller, worker.id, true) else reader end;
      end if;
    end if;
    begin   -- this block only reads, so it takes no transaction id
      if reader.id is not null and id is not null then
        if array_position(known, seq) is null then
          more := rowbell.worker_lookahead(cardinality(heads), coalesce(cardinality(taken), 0), filled);
          batch := rowbell.worker_read(reader, seq, case when more = 0 then '{}'
                                                         else rowbell.worker_upcoming(seq, more, heads) end);
          known := batch.seqs;
        end if;
        data := batch.payloads[array_position(known, seq)];
        denied := batch.denials[array_position(known, seq)];
      end if;
      filled := filled + rowbell.worker_job_share(lost, data, subject);
    exception when others then
      continue when rowbell.worker_blame(job, reader, sqlstate, sqlerrm, kept);
      raise;
    end;
    exit when filled > 1 and taken is not null;   -- the first job always fits
    if lost > 0 or id is null or denied is not null then
      continue when rowbell.worker_give_up(job, lost, id is not null, denied, stamp, kept);
    end if;
    taken := array_append(taken, job);
    alone := lost >= :JOB_MOST_LOST;
    has_more := chooses is true or cardinality(heads) = qty or seq <> heads[cardinality(heads)];
    return next;
  end loop;
  if taken is not null then
    ignored := rowbell.worker_lease(taken, slots, lease_until, stamp);
    if chooses then
      ignored := rowbell.worker_use_turns(turns, cardinality(taken));
      if rate is not null then
        perform rowbell.permits_use(permits.places, permits.numbers, cardinality(taken), clock);
      end if;
    end if;
  end if;
end $$;

-- PUBLIC for subscribe, operator.
-- Completes jobs and leases the next ones in one call.
-- It does what worker_complete(done, strict => false) and then worker_fetch do. Stale tokens are ignored.
create or replace function rowbell.worker_next(
  subscription text, done uuid[], qty int default 1, lease interval default '1 minute',
  ticket text default rowbell.caller_ticket(), kept bigint default rowbell.lastval_kept())
returns table (token uuid, id uuid, type text, subject text, scope text, data jsonb, attempt int,
               lease_until timestamptz, occurred_at timestamptz)
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
  return query select j.token, j.id, j.type, j.subject, j.scope, j.data, j.attempt, j.lease_until, j.occurred_at
                 from rowbell.worker_round(subscription, done, qty, lease, ticket, kept) j where j.token is not null;
end $$;
