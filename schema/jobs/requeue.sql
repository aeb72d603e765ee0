-- Requeues poisoned events, and jobs that wait for a person.

-- PUBLIC for operator.
-- Requeues poisoned events, selected by seq or by the time of poisoning. Takes at most `most` (NULL: all), lowest seq first. Returns
-- their number. dry_run only counts.
create or replace function rowbell.requeue_events(ids bigint[] default null, since timestamptz default null,
                                                 until timestamptz default null, dry_run boolean default false,
                                                 most int default null)
returns bigint language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set jit = off as $$
declare
  selected    tid[];
  found_count bigint;
begin
  selected := array(
    select e.at
      from (select distinct u as seq
              from unnest(coalesce(ids, array(select a.event_seq from rowbell.events_set_aside a where a.retry_at is null))) u
             order by u) s
     cross join lateral (select v.ctid as at, v.poisoned_at, v.fanned_out_at from rowbell.events v where v.seq = s.seq limit 1) e
     where e.fanned_out_at is null and e.poisoned_at >= coalesce(since, '-infinity') and e.poisoned_at < coalesce(until, 'infinity')
     order by s.seq limit case when dry_run then null else most end);
  if dry_run then
    return cardinality(selected);
  end if;
  with requeued as (
    update rowbell.events e set poisoned_at = null, fanout_attempts = 0, retry_at = now()
     where e.ctid = any (array(select c.ctid from rowbell.events c where c.ctid = any (selected) for update skip locked))
       and e.poisoned_at is not null and e.fanned_out_at is null
    returning e.seq, e.subject)
  insert into rowbell.events_set_aside (event_seq, subject, retry_at) select r.seq, r.subject, now() from requeued r
  on conflict (event_seq) do update set retry_at = excluded.retry_at;
  get diagnostics found_count = row_count;
  return found_count;
end $$;

-- PUBLIC for subscribe, index, operator.
-- Requeues at most `most` (NULL: all) jobs of the caller's subscriptions, selected by subscription, event seq, event time and state.
-- States are poisoned, cancelled, waiting (retried now) and held (only of active subscriptions, and not blocked by an earlier job). The
-- next attempt counts as manual. The retry schedule then restarts, and attempt numbers continue.
-- If a job was poisoned by its condition, the condition is evaluated again, and the job is removed if the result is false or null.
-- The same holds for an expired job, because its condition may have poisoned it before.
-- While the condition is set aside, the job stays unchanged.
-- If it selects waiting jobs without ids or times, it also ends the outage that holds back the ready jobs.
-- Returns the number of requeued and removed jobs. dry_run only counts.
create or replace function rowbell.requeue_jobs(subscription text default null, ids bigint[] default null,
                                               since timestamptz default null, until timestamptz default null,
                                               dry_run boolean default false,
                                               states text[] default '{poisoned}', most int default null)
returns bigint language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  return rowbell.requeue_jobs_as(subscription, ids, since, until, dry_run, states, most);
end $$;

-- INTERNAL for everybody. It checks its caller's rights itself.
-- Does the work of rowbell.requeue_jobs. It walks the waiting jobs in key order.
-- matching: a job that its condition has stopped stays as it is while the condition has no result.
create or replace function rowbell.requeue_jobs_as(
  subscription text, ids bigint[], since timestamptz, until timestamptz, dry_run boolean, states text[], most int,
  matching boolean default false, ticket text default rowbell.caller_ticket())
returns bigint
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set jit = off as $$
declare
  caller    constant name := rowbell.caller_of(ticket, 'rowbell.requeue_jobs');
  step      constant int := 1000;
  only_id   int;
  target    rowbell.subscriptions;
  seqs      bigint[] := array(select distinct u from unnest(ids) u order by u);
  after_seq bigint;
  requeued  bigint := 0;
  erased    bigint := 0;
begin
  perform rowbell.refuse('rowbell.requeue_jobs', 'states are poisoned, cancelled, waiting and held')
    where (states <@ '{poisoned,cancelled,waiting,held}') is not true;
  if subscription is not null then
    only_id := (rowbell.subscription_require(caller, subscription)).id;
  end if;
  <<walk>>
  for target in
      select * from rowbell.subscriptions s
       where s.id between coalesce(only_id, 0) and coalesce(only_id, 2147483647) and rowbell.may_manage(caller, s.owner)
         and (ids is null or only_id is not null
              or s.id = any (array(select distinct w.subscription_id from rowbell.jobs_waiting w where w.event_seq = any (ids))))
       order by s.id loop
    if 'waiting' = any (states) and num_nonnulls(ids, since, until) = 0 and dry_run is not true then
      perform rowbell.waits_end(array[target.id], 0) from rowbell.subscription_state h
        where h.subscription_id = target.id and (h.failing_since is not null or h.not_before > now());
    end if;
    after_seq := 0;
    loop
      if ids is null then
        seqs := array(select w.event_seq from rowbell.jobs_waiting w
                       where (w.subscription_id, w.event_seq) > (target.id, after_seq) and w.subscription_id <= target.id
                       order by w.subscription_id, w.event_seq limit step);
      end if;
      exit when seqs = '{}';
      requeued := requeued + rowbell.requeue_seqs(target, seqs, since, until, dry_run is true, states, most - requeued, matching is true);
      erased := erased + (
        select count(*) from rowbell.jobs_waiting w
         where 'cancelled' = any (states) and w.subscription_id = target.id and w.event_seq = any (seqs)
           and w.last_class = 'erased'
           and (select rowbell.event_is_within(e, since, until)
                  from rowbell.events e where e.seq = w.event_seq));
      after_seq := seqs[cardinality(seqs)];
      exit walk when requeued >= most;
      exit when ids is not null;
    end loop;
  end loop;
  if requeued > 0 and dry_run is not true then
    perform rowbell.jobs_announce_requeue(only_id);
  end if;
  if erased > 0 then
    raise warning 'rowbell.requeue_jobs: jobs of erased events were skipped: %', erased;
  end if;
  return requeued;
end $$;

-- Returns whether a subscription's condition wants an event now, or NULL if it has no result.
create or replace function rowbell.condition_wants(target rowbell.subscriptions, event_seq bigint) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  verdict jsonb;
begin
  if target.condition is null then
    return true;
  end if;
  select case when rowbell.condition_may_read_values(target.condition) then rowbell.condition_on_values(target.id, e.seq)
              else rowbell.condition_alone(rowbell.condition_data(e), target.condition) end
    into verdict from rowbell.events e where e.seq = event_seq and not target.condition_aside;
  return case when verdict in ('true', 'false', 'null') then verdict = 'true' end;
end $$;

-- Requeues those of one subscription's jobs with these seqs that the arguments of requeue_jobs select. Returns their number.
create or replace function rowbell.requeue_seqs(
  target rowbell.subscriptions, seqs bigint[], since timestamptz, until timestamptz, dry_run boolean, states text[], most bigint,
  matching boolean)
returns bigint
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  found_count bigint;
  lowest      bigint;
  seqs_taken  bigint[];
  seqs_failed bigint[];
begin
  with selected as materialized (
    select w.at
      from unnest(seqs) as s (seq)
     cross join lateral (
       select k.ctid as at, k.* from rowbell.jobs_waiting k
        where (k.subscription_id, k.event_seq) >= (target.id, s.seq) order by k.subscription_id, k.event_seq limit 1) w
     where w.subscription_id = target.id and w.event_seq = s.seq and w.state = any (states)
       and w.last_class is distinct from 'erased' and rowbell.event_is_after(s.seq, target.left_at) is not true
       and case w.state when 'waiting' then w.run_at > now()
                        when 'held' then target.state = 'active' and not w.blocked
                        when 'poisoned' then not (target.condition_aside and w.last_class is not distinct from 'condition')
                        else not (target.condition_aside and w.last_class is not distinct from 'expired') end
       and case when matching and w.last_class in ('condition', 'expired')
                then rowbell.condition_wants(target, s.seq) is not null else true end
       and ((since, until) is null
            or (select rowbell.event_is_within(e, since, until)
                  from rowbell.events e where e.seq = s.seq limit 1))
     order by s.seq limit most),
  chosen as materialized (
    select w.ctid as at, w.event_seq, w.state,
           case when (w.state = 'poisoned' or matching) and w.last_class = 'condition' or w.last_class = 'expired'
                then rowbell.condition_wants(target, w.event_seq) end is false as unwanted
      from rowbell.jobs_waiting w
     where not dry_run and w.ctid = any (array(select s.at from selected s)) for update of w skip locked),
  ended as (
    delete from rowbell.jobs_waiting w where w.ctid = any (array(select c.at from chosen c where c.unwanted)) returning w.event_seq),
  forgotten as (
    update rowbell.events e set fanout = array_remove(e.fanout, target.id) where e.seq = any (array(select n.event_seq from ended n))),
  -- The jobs become ready here. A dispatcher would have to move them between the rounds of other subscriptions.
  moved as (
    select r.event_seq
      from rowbell.jobs_make_ready(array(select c.at from chosen c where not c.unwanted and target.state = 'active'), by_hand => true) r),
  due as (   -- a lane with a sink will hold them, but the stream may run without one
    update rowbell.jobs_waiting w
       set state = case target.kind when 'sse' then 'held' else 'waiting' end,
           run_at = case when target.kind <> 'sse' then now() end, uncounted = w.attempts + 1
     where target.state <> 'active' and w.ctid = any (array(select c.at from chosen c where not c.unwanted))
    returning 1)
  select case when dry_run then (select count(*) from selected) else count(*) + (select count(*) from due) + (select count(*) from ended) end,
         min(m.event_seq), array(select c.event_seq from chosen c),
         array(select c.event_seq from chosen c where c.state in ('poisoned', 'cancelled') and not c.unwanted)
    into found_count, lowest, seqs_taken, seqs_failed from moved m;
  perform rowbell.documents_restore(target.id, seqs_failed);
  perform rowbell.expiry_restart(target, seqs_taken, now());
  if lowest is not null then
    perform rowbell.jobs_wake(array[target.id], lowest);
    perform rowbell.turns_give(target.id, seqs_taken) where target.takes_turns;
  end if;
  return found_count;
end $$;
