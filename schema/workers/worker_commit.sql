-- Completes a job in the transaction of its handler, at any isolation level.
--
-- Above READ COMMITTED, that transaction cannot delete the job: an extension of the lease may have changed the row, and
-- the jobs of a subscription share the rows of its health and its order. So it only logs the attempt as delivered. Each
-- way on which a leased job could run again looks for that attempt first, and ends the job (worker_settle) or
-- leaves it to the next fetch (jobs_set_aside).

-- PUBLIC for subscribe, operator.
-- Completes a job in a transaction of any isolation level. A stale token raises an error. Returns true if the caller
-- should pass the token to worker_release after its commit. Otherwise the job ends only when its lease expires.
create or replace function rowbell.worker_commit(token uuid, ticket text default rowbell.caller_ticket())
returns boolean
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  caller    constant name := rowbell.caller_of(ticket);
  is_strict constant boolean := current_setting('transaction_isolation') in ('repeatable read', 'serializable');
  job       rowbell.jobs;
  stale     uuid[];
begin
  if is_strict then
    job := rowbell.worker_job(caller, token);
    -- This lock passes an extension. It fails if the job has been fetched since the snapshot, because a fetch locks the
    -- row FOR UPDATE before it changes it. It also keeps fetches away until the commit.
    insert into rowbell.attempts_stored (subscription_id, event_seq, attempt, manual, started_at, class, total_ms)
      select j.subscription_id, j.event_seq, j.attempts, j.uncounted >= j.attempts, to_timestamp(j.lease_token / 1e6),
             'delivered', date_part('epoch', clock_timestamp()) * 1000 - j.lease_token / 1e3
        from rowbell.jobs j where j.subscription_id = job.subscription_id and j.event_seq = job.event_seq for key share;
    stale := case when found then '{}' else array[token] end;
  else
    stale := rowbell.worker_end(caller, array[token]);
  end if;
  return rowbell.worker_refuse_stale(stale) = '{}' and is_strict;
end $$;

-- Ends a locked job, and returns true, if its handler has committed.
create or replace function rowbell.worker_settle(job rowbell.jobs) returns boolean
language plpgsql as $$
begin
  if not rowbell.job_has_committed(job) then
    return false;
  end if;
  delete from rowbell.jobs j where j.subscription_id = job.subscription_id and j.event_seq = job.event_seq;
  perform rowbell.jobs_unblock(s.id, array(select e.subject from rowbell.events e where e.seq = job.event_seq))
     from rowbell.subscriptions s where s.id = job.subscription_id and s.ordered;
  perform rowbell.subscription_note_health(job.subscription_id, null);
  return true;
end $$;
