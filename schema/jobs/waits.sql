-- Why a job waits, and what ends the waits that a receiver's failures have caused.

-- INTERNAL for operator.
-- Returns why an open job has not been delivered yet, and until when if that is known. It returns no row for a job that
-- is done, poisoned or cancelled.
--   sending           an attempt is under way
--   paused, disabled  its subscription is
--   left              its subscription had left its file before the change
--   order             an earlier job of its subject is open
--   retry_after       the receiver has asked for a pause
--   retry             its last attempt has failed
--   pace              it has not failed, but is not due, as in a replay with a rate
--   outage            the receiver is failing, so it gets few requests
--   queue             it is ready, and has not had its turn
--   poll, leased      a pull endpoint has not handed it out; or it has, and awaits the acknowledgement
create or replace function rowbell.job_wait(subscription int, seq bigint) returns table (reason text, until timestamptz)
language sql stable
begin atomic
  select r.reason, case r.reason when 'retry_after' then h.not_before when 'retry' then job.run_at
                                 when 'pace' then job.run_at end
    from (select j.lease_until > now(), false, null::timestamptz, false from rowbell.jobs j
           where j.subscription_id = subscription and j.event_seq = seq
          union all
          select false, w.blocked, w.run_at, w.last_class <> 'left' from rowbell.jobs_waiting w
           where w.subscription_id = subscription and w.event_seq = seq and w.state in ('waiting', 'held')
          limit 1) as job (is_running, is_blocked, run_at, has_failed)
    join rowbell.subscriptions s on s.id = subscription
    left join rowbell.subscription_state h on h.subscription_id = subscription
   cross join lateral (
     select case when job.is_running then case s.kind when 'pull' then 'leased' else 'sending' end
                 when rowbell.event_is_after(seq, s.left_at) then 'left' when s.state <> 'active' then s.state
                 when job.is_blocked then 'order' when h.not_before > greatest(now(), job.run_at) then 'retry_after'
                 when job.run_at > now() then case when job.has_failed then 'retry' else 'pace' end
                 when s.kind = 'pull' then 'poll'
                 when h.failing_since is not null and s.kind <> 'worker' then 'outage' else 'queue' end) as r (reason);
end;

-- INTERNAL for dispatcher.
-- Ends the pause and the back-off of these subscriptions, whose receivers may be repaired. A requeue, a resume, a new
-- URL and the portal all end an outage here. It waits for no lock.
--   most     of an endpoint's undelivered jobs that it looks at, from each end. Their retry schedules start again, so
--            a repair that does not help uses up no retry. Those in between keep their schedule
--   is_late  there is no new repair: an attempt from before the last one has failed since
create or replace function rowbell.waits_end(subscription_ids int[], most int, is_late boolean default false)
returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set jit = off as $$
declare
  target rowbell.subscriptions;
  state  record;
  lowest bigint;
begin
  for target in select s.* from (select distinct unnest(subscription_ids)) as given (id)
                 cross join lateral (select * from rowbell.subscriptions k where k.id = given.id limit 1) s
                 where s.kind not in ('worker', 'sse') and s.state = 'active' order by s.id loop
    select k.ctid as at, k.not_before into state from rowbell.subscription_state k
     where k.subscription_id = target.id for no key update skip locked;
    update rowbell.subscription_state h
       set not_before = null, repaired_at = case when is_late then h.repaired_at else clock_timestamp() end
     where h.ctid = state.at;
    if state.not_before > now() then   -- its dispatcher has the pause in memory, and reads it again with a new version
      update rowbell.subscriptions s set description = s.description
       where s.ctid = (select k.ctid from rowbell.subscriptions k where k.id = target.id for no key update skip locked);
    end if;
    select min(m.event_seq) into lowest from rowbell.jobs_make_ready(array(
      select w.ctid from rowbell.jobs_waiting w
       where w.state || '' = 'waiting' and w.ctid = any (array(
         select n.ctid from (
           (select k.ctid, k.state, k.last_class from rowbell.jobs_waiting k
             where k.subscription_id = any (array[target.id]) order by k.subscription_id, k.event_seq limit most)
           union
           (select k.ctid, k.state, k.last_class from rowbell.jobs_waiting k
             where k.subscription_id = any (array[target.id])
             order by k.subscription_id desc, k.event_seq desc limit most)) n
          where n.state = 'waiting' and n.last_class is not null and target.kind in ('webhook', 'pull')))
         for update skip locked), by_hand => true) m;
    perform rowbell.jobs_wake(array[target.id], lowest) where lowest is not null;
    perform rowbell.jobs_announce_requeue(target.id);
  end loop;
end $$;
