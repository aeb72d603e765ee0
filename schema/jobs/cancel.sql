-- Cancels jobs and poisoned events.

-- PUBLIC for subscribe, index, operator.
-- Cancels a job. It stays visible until it is requeued or its event is pruned. Jobs that it blocked in an ordered
-- subscription continue. Returns false if the job does not exist. A job that is being sent cannot be cancelled.
create or replace function rowbell.cancel_job(subscription text, seq bigint) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  return rowbell.cancel_job_as(subscription, seq);
end $$;

-- INTERNAL for everybody. It checks its caller's rights itself.
-- Does the work of rowbell.cancel_job.
create or replace function rowbell.cancel_job_as(
  subscription text, seq bigint, ticket text default rowbell.caller_ticket())
returns boolean
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_variable
declare
  caller constant name := rowbell.caller_of(ticket, 'rowbell.cancel_job');
  target constant rowbell.subscriptions := rowbell.subscription_require(caller, subscription);
begin
  -- Never lock a job that is being sent: the dispatcher finishes jobs in batches, and the whole batch would wait.
  perform from rowbell.jobs_waiting w where w.subscription_id = target.id and w.event_seq = seq for update;
  perform from rowbell.jobs j
    where j.subscription_id = target.id and j.event_seq = seq and (j.lease_until is null or j.lease_until < now())
    for update;
  if not found and exists (select from rowbell.jobs j where j.subscription_id = target.id and j.event_seq = seq) then
    raise exception 'rowbell.cancel_job: it is being sent at this moment'
      using errcode = 'object_in_use', hint = 'Try again when the attempt has ended.';
  end if;
  return rowbell.cancel_seqs(target, array[seq]) > 0;
end $$;

-- PUBLIC for subscribe, index, operator.
-- Cancels the jobs of these events, as cancel_job does. Skips jobs that are being sent or are locked. Returns the
-- number cancelled.
create or replace function rowbell.cancel_jobs(subscription text, ids bigint[]) returns bigint
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  return rowbell.cancel_jobs_as(subscription, ids);
end $$;

-- INTERNAL for everybody. It checks its caller's rights itself.
-- Does the work of rowbell.cancel_jobs.
create or replace function rowbell.cancel_jobs_as(
  subscription text, ids bigint[], ticket text default rowbell.caller_ticket())
returns bigint
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  caller constant name := rowbell.caller_of(ticket, 'rowbell.cancel_jobs');
begin
  return rowbell.cancel_seqs(rowbell.subscription_require(caller, subscription), ids);
end $$;

-- Cancels a subscription's jobs for these events, and unblocks the jobs behind them. Skips jobs that are being sent or
-- are locked. Returns the number of cancelled jobs.
create or replace function rowbell.cancel_seqs(target rowbell.subscriptions, seqs bigint[]) returns bigint
language plpgsql set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set jit = off as $$
declare
  subjects text[];   -- one for each cancelled job
begin
  perform rowbell.refuse('rowbell.cancel_job', 'jobs of the stream cannot be cancelled') where target.kind = 'sse';
  select array_agg(m.subject) into subjects
    from rowbell.jobs_set_aside(array(
           select l.at from unnest(seqs) as seq, lateral (
             select k.ctid as at from rowbell.jobs k
              where k.subscription_id = target.id and k.event_seq = seq
                and (k.lease_until is null or k.lease_until < now())
              limit 1 for update skip locked) l), 'cancelled') m;
  with changed as (
    update rowbell.jobs_waiting w set state = 'cancelled', run_at = null, blocked = false
     where w.ctid = any (array(
             select l.at from unnest(seqs) as seq, lateral (
               select k.ctid as at from rowbell.jobs_waiting k
                where k.subscription_id = target.id and k.event_seq = seq and k.state <> 'cancelled'
                limit 1 for update skip locked) l))
    returning w.subject)
  select subjects || array_agg(c.subject) into subjects from changed c;
  if subjects is null then
    return 0;
  end if;
  if target.takes_turns then   -- or their tenant's next jobs would come after the cancelled ones
    perform rowbell.turns_drop(target.id, array(
      select seq from unnest(seqs) as seq
       where (select true from rowbell.jobs j where j.subscription_id = target.id and j.event_seq = seq) is null));
  end if;
  perform rowbell.jobs_unblock(target.id, subjects);
  perform rowbell.jobs_announce_requeue(target.id);
  return cardinality(subjects);
end $$;

-- Cancels those of these events that are not fanned out. The caller has locked them. Only the subscriptions in `spared`
-- get jobs, and must have no condition. The jobs that the events have blocked continue.
create or replace function rowbell.cancel_pending(seqs bigint[], spared int[]) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  cancelled rowbell.events[];
begin
  -- A covered step must stay a part of its net change, which the stream gets instead. The fold of a survivor may be
  -- what has failed.
  perform rowbell.net_fold(array_agg(e.ctid)) from rowbell.events e
    where e.seq = any (seqs) and e.fanned_out_at is null
      and (coalesce(e.poisoned_at, e.retry_at) is null
           or (select p.is_covered from rowbell.net_place(e.xact, e.subject, e.key, e.scope, e.seq) p));
  with marked as (
    update rowbell.events e
       set fanned_out_at = now(), poisoned_at = coalesce(e.poisoned_at, now()),
           fanout = array(select r.subscription_id from rowbell.routes_matching(e.type_id, e.scope) r
                           where r.subscription_id = any (spared))
     where e.seq = any (seqs) and e.fanned_out_at is null
    returning e)
  select array_agg(m.e) into cancelled from marked m;
  if cancelled is null then
    return;
  end if;
  delete from rowbell.events_set_aside a where a.event_seq = any (seqs);
  insert into rowbell.jobs (subscription_id, event_seq) select unnest(e.fanout), e.seq from unnest(cancelled) e;
  perform rowbell.jobs_unblock(s.id, array_agg(rowbell.order_key(e.subject, e.scope, s.order_by_scope)))
     from rowbell.subscriptions s cross join unnest(cancelled) e
    where s.ordered and (e.retry_at is not null or e.poisoned_at < now()) group by s.id;
  perform rowbell.jobs_announce_requeue(null);
  perform rowbell.notify(:CHANNEL_FANNED, string_agg(e.seq::text, ' ')) from unnest(cancelled) e;
end $$;

-- PUBLIC for operator.
-- Cancels a poisoned event. Webhooks and indexes do not get it, and jobs that it blocked continue. The stream still
-- gets it, because the stream must be complete (G5). The event stays visible until it is pruned, and rowbell.replay can
-- still deliver it. Returns false if the event does not exist or is not poisoned.
create or replace function rowbell.cancel_event(seq bigint) returns boolean
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
  perform from rowbell.events e
    where e.seq = cancel_event.seq and e.poisoned_at is not null and e.fanned_out_at is null for no key update;
  if not found then
    return false;
  end if;
  perform rowbell.cancel_pending(array[seq], array(select t.subscription_id from rowbell.streams t));
  return true;
end $$;
