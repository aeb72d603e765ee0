-- Sends one job again by hand. The delays between automatic retries are decided in dispatcher/lane/retry_schedule.c,
-- and for workers by rowbell.worker_retry_delay.

-- PUBLIC for subscribe, index, operator.
-- Sends one event to one subscription now, even if it was delivered before. Returns the job's previous state: waiting,
-- held, poisoned, cancelled, delivered, or open (already queued). Returns NULL if the event never went to this
-- subscription.
create or replace function rowbell.retry_job(subscription text, seq bigint) returns text
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  return rowbell.retry_job_as(subscription, seq);
end $$;

-- INTERNAL for everybody. It checks its caller's rights itself.
-- Does the work of rowbell.retry_job.
create or replace function rowbell.retry_job_as(
  subscription text, seq bigint, ticket text default rowbell.caller_ticket())
returns text
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_variable
declare
  caller constant name := rowbell.caller_of(ticket, 'rowbell.retry_job');
  target constant rowbell.subscriptions := rowbell.subscription_require(caller, subscription);
  was    rowbell.jobs_waiting;
  made   int := 0;
begin
  perform rowbell.refuse('rowbell.retry_job', 'stream entries cannot be sent again') where target.kind = 'sse';
  perform rowbell.refuse_left('rowbell.retry_job', target) where rowbell.event_is_after(seq, target.left_at);
  select * into was from rowbell.jobs_waiting w where w.subscription_id = target.id and w.event_seq = seq for update;
  if found and was.last_class = 'erased' then
    perform rowbell.refuse_erased('rowbell.retry_job', seq);
  elsif found and was.blocked then
    raise exception 'rowbell.retry_job: it waits for an earlier job of its subject, %',
      quote_literal(split_part(was.subject, chr(31), 1))
      using errcode = 'object_not_in_prerequisite_state', hint = 'Retry or cancel that one.';
  elsif found then
    update rowbell.jobs_waiting w set state = 'waiting', run_at = now(), uncounted = w.attempts + 1
     where w.subscription_id = target.id and w.event_seq = seq;
    perform rowbell.documents_restore(target.id, array[seq]) where was.state in ('poisoned', 'cancelled');
    perform rowbell.expiry_restart(target, array[seq], now());
    perform rowbell.jobs_announce_requeue(target.id);
    return was.state;
  end if;
  if exists (select from rowbell.jobs j where j.subscription_id = target.id and j.event_seq = seq) then
    return 'open';
  end if;
  if target.kind <> 'pull'   -- its tests are jobs
     and (select rowbell.event_is_test(e) from rowbell.events e where e.seq = seq and target.id = any (e.fanout)) then
    return case when not rowbell.test_queue(target.id, seq) then 'open'
                when exists (select from rowbell.attempts_of(seq) a where a.class = 'delivered') then 'delivered'
                else 'cancelled' end;
  end if;
  perform rowbell.lower_order_mark(target, seq);
  -- Writing the event's row makes concurrent retries create one job, as in replay_seqs.
  update rowbell.events e set fanout = e.fanout where e.seq = seq and target.id = any (e.fanout);
  if not found then
    return null;
  end if;
  perform rowbell.refuse_erased('rowbell.retry_job', seq);
  insert into rowbell.jobs_waiting (subscription_id, event_seq, state, run_at, attempts, uncounted)
    select target.id, seq, 'waiting', now(), a.attempts, a.attempts + 1
      from (select coalesce(max(a.attempt), 0) as attempts
              from rowbell.attempts_of(seq) a where a.subscription_id = target.id) as a
     where not exists (select from rowbell.jobs j where j.subscription_id = target.id and j.event_seq = seq)
    on conflict do nothing;
  get diagnostics made = row_count;
  perform rowbell.expiry_restart(target, array[seq], now());
  perform rowbell.jobs_announce_requeue(target.id);
  return case when made > 0 then 'delivered' else 'open' end;
end $$;
