-- Requeue, retry, cancel and replay, for operators and applications.

-- Signatures of earlier versions.
drop function if exists rowbell.requeue_events(bigint[], timestamptz, timestamptz, boolean);
drop function if exists rowbell.requeue_jobs(text, bigint[], timestamptz, timestamptz, boolean);
drop function if exists rowbell.job_is_requeuable(rowbell.jobs_waiting, rowbell.subscriptions, text[]);

-- Requeues poisoned events, selected by seq or by the time of poisoning. Takes at most `most` (NULL: all), lowest seq first. Returns
-- their number. dry_run only counts.
create or replace function rowbell.requeue_events(ids bigint[] default null, since timestamptz default null,
                                                 until timestamptz default null, dry_run boolean default false,
                                                 most int default null)
returns bigint language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  found_count bigint;
begin
  if dry_run then
    select count(*) into found_count
      from rowbell.events_set_aside a join rowbell.events e on e.seq = a.event_seq
     where a.retry_at is null and e.poisoned_at is not null and e.fanned_out_at is null and (ids is null or e.seq = any (ids))
       and (since is null or e.poisoned_at >= since) and (until is null or e.poisoned_at < until);
  else
    with requeued as (
      update rowbell.events e set poisoned_at = null, fanout_attempts = 0, retry_at = now()
       where e.ctid = any (array(
               select c.ctid from rowbell.events_set_aside a join rowbell.events c on c.seq = a.event_seq
                where a.retry_at is null and c.poisoned_at is not null and c.fanned_out_at is null
                  and (ids is null or c.seq = any (ids))
                  and (since is null or c.poisoned_at >= since) and (until is null or c.poisoned_at < until)
                order by c.seq limit most for update of c skip locked))
         and e.poisoned_at is not null
      returning e.seq)
    update rowbell.events_set_aside a set retry_at = now() from requeued r where a.event_seq = r.seq;
    get diagnostics found_count = row_count;
  end if;
  return found_count;
end $$;

-- Requeues at most `most` (NULL: all) jobs of the caller's subscriptions, selected by subscription, event seq, event time and state.
-- States are poisoned, cancelled, waiting (retried now) and held (only of active subscriptions, and not blocked by an earlier job). The
-- next attempt counts as manual. The retry schedule then restarts, and attempt numbers continue.
-- If a job was poisoned by its condition, the condition is evaluated again, and the job is removed if the result is false or null.
-- While the condition is set aside, the job stays unchanged.
-- Returns the number of requeued and removed jobs. dry_run only counts.
create or replace function rowbell.requeue_jobs(subscription text default null, ids bigint[] default null,
                                               since timestamptz default null, until timestamptz default null,
                                               dry_run boolean default false,
                                               states text[] default '{poisoned,cancelled}', most int default null)
returns bigint language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  answer jsonb;
begin
  insert into rowbell.calls (name, arguments)
    values ('requeue_jobs', jsonb_build_object('subscription', subscription, 'ids', ids, 'since', since, 'until', until, 'dry_run', dry_run,
                                               'states', states, 'most', most)) returning result into answer;
  return answer ->> 'count';
end $$;

-- Walks the waiting jobs in key order and returns {count}. With the argument `after` ([subscription id, seq]) it takes one step of about
-- 1,000 rows, and also returns the next `after` if rows may be left. `rowbell requeue jobs` commits after each step.
create or replace function rowbell.requeue_jobs_as(caller name, arguments jsonb) returns jsonb
language plpgsql security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set enable_bitmapscan = off set jit = off as $$
declare
  step      constant int      := 1000;
  ids       constant bigint[] := rowbell.call_texts(arguments, 'ids')::bigint[];
  most      constant int      := arguments ->> 'most';
  after_id  constant int      := arguments #>> '{after,0}';
  only_id   int;
  target    rowbell.subscriptions;
  seqs      bigint[] := array(select distinct u from unnest(ids) u order by u);
  after_seq bigint;
  examined  bigint := 0;
  requeued  bigint := 0;
  stopped   jsonb;
begin
  if not coalesce(rowbell.call_texts(arguments, 'states') <@ '{poisoned,cancelled,waiting,held}', false) then
    raise exception 'rowbell.requeue_jobs: states are poisoned, cancelled, waiting and held'
      using errcode = 'invalid_parameter_value';
  end if;
  if arguments ->> 'subscription' is not null then
    only_id := (rowbell.subscription_require(caller, arguments ->> 'subscription')).id;
  end if;
  <<walk>>
  for target in
      select * from rowbell.subscriptions s
       where s.id between greatest(only_id, after_id, 0) and coalesce(only_id, 2147483647) and rowbell.may_manage(caller, s.owner)
         and (ids is null or s.id = any (array(select distinct w.subscription_id from rowbell.jobs_waiting w where w.event_seq = any (ids))))
       order by s.id loop
    after_seq := case when target.id = after_id then (arguments #>> '{after,1}')::bigint else 0 end;
    loop
      if after_id is not null and examined >= step then
        stopped := jsonb_build_array(target.id, after_seq);
        exit walk;
      end if;
      if ids is null then
        seqs := array(select w.event_seq from rowbell.jobs_waiting w
                       where (w.subscription_id, w.event_seq) > (target.id, after_seq) and w.subscription_id <= target.id
                       order by w.subscription_id, w.event_seq limit step);
      end if;
      exit when seqs = '{}';
      requeued := requeued + rowbell.requeue_seqs(target, seqs, arguments, most - requeued);
      examined := examined + cardinality(seqs);
      after_seq := seqs[cardinality(seqs)];
      exit walk when requeued >= most;
      exit when ids is not null;
    end loop;
  end loop;
  if requeued > 0 and (arguments ->> 'dry_run')::boolean is not true then
    perform rowbell.notify('rowbell_jobs', 'requeue');
  end if;
  return jsonb_build_object('count', requeued, 'after', stopped);
end $$;

-- Requeues those of one subscription's jobs with these seqs that the arguments of requeue_jobs select. Returns their number.
create or replace function rowbell.requeue_seqs(target rowbell.subscriptions, seqs bigint[], arguments jsonb, most bigint) returns bigint
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  since   constant timestamptz := arguments ->> 'since';
  until   constant timestamptz := arguments ->> 'until';
  states  constant text[]      := rowbell.call_texts(arguments, 'states');
  dry_run constant boolean     := (arguments ->> 'dry_run')::boolean is true;
  found_count bigint;
begin
  with selected as materialized (
    select w.at
      from unnest(seqs) as s (seq)
     cross join lateral (
       select k.ctid as at, k.* from rowbell.jobs_waiting k
        where (k.subscription_id, k.event_seq) >= (target.id, s.seq) order by k.subscription_id, k.event_seq limit 1) w
     where w.subscription_id = target.id and w.event_seq = s.seq and w.state = any (states)
       and case w.state when 'waiting' then w.run_at > now()
                        when 'held' then target.state = 'active' and not w.blocked
                        when 'poisoned' then not (target.condition_aside and w.last_class is not distinct from 'condition')
                        else true end
       and ((since, until) is null
            or (select e.occurred_at >= coalesce(since, '-infinity') and e.occurred_at < coalesce(until, 'infinity')
                  from rowbell.events e where e.seq = s.seq limit 1))
     order by s.seq limit most),
  chosen as materialized (
    select w.ctid as at,
           case when w.state = 'poisoned' and w.last_class = 'condition' and target.condition is not null
                then (select rowbell.condition_alone(rowbell.condition_data(e), target.condition) in ('false', 'null')
                        from rowbell.events e where e.seq = w.event_seq limit 1) end is true as unwanted
      from rowbell.jobs_waiting w
     where not dry_run and w.ctid = any (array(select s.at from selected s)) for update of w skip locked),
  ended as (
    delete from rowbell.jobs_waiting w where w.ctid = any (array(select c.at from chosen c where c.unwanted)) returning w.event_seq),
  forgotten as (
    update rowbell.events e set fanout = array_remove(e.fanout, target.id) where e.seq = any (array(select n.event_seq from ended n))),
  requeued as (
    update rowbell.jobs_waiting w set state = 'waiting', run_at = now(), uncounted = w.attempts + 1
     where w.ctid = any (array(select c.at from chosen c where not c.unwanted))
    returning 1)
  select case when dry_run then (select count(*) from selected) else (select count(*) from requeued) + (select count(*) from ended) end
    into found_count;
  return found_count;
end $$;

-- Sends one event to one subscription now, even if it was delivered before. Returns the job's previous state: waiting, held, poisoned,
-- cancelled, delivered, or open (already queued). Returns NULL if the event never went to this subscription.
create or replace function rowbell.retry_job(subscription text, seq bigint) returns text
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  answer jsonb;
begin
  insert into rowbell.calls (name, arguments)
    values ('retry_job', jsonb_build_object('subscription', subscription, 'seq', seq)) returning result into answer;
  return answer #>> '{}';
end $$;

create or replace function rowbell.retry_job_as(caller name, arguments jsonb) returns jsonb
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_variable
declare
  seq    constant bigint := arguments ->> 'seq';
  target constant rowbell.subscriptions := rowbell.subscription_require(caller, arguments ->> 'subscription');
  was    rowbell.jobs_waiting;
  made   int := 0;
begin
  if target.kind = 'sse' then
    raise exception 'rowbell.retry_job: stream entries cannot be sent again' using errcode = 'invalid_parameter_value';
  end if;
  select * into was from rowbell.jobs_waiting w where w.subscription_id = target.id and w.event_seq = seq for update;
  if found and was.blocked then
    raise exception 'rowbell.retry_job: it waits for an earlier job of its subject, %', quote_literal(was.subject)
      using errcode = 'object_not_in_prerequisite_state', hint = 'Retry or cancel that one.';
  elsif found then
    update rowbell.jobs_waiting w set state = 'waiting', run_at = now(), uncounted = w.attempts + 1
     where w.subscription_id = target.id and w.event_seq = seq;
    perform rowbell.notify('rowbell_jobs', 'requeue');
    return to_jsonb(was.state);
  end if;
  if exists (select from rowbell.jobs j where j.subscription_id = target.id and j.event_seq = seq) then
    return to_jsonb('open'::text);
  end if;
  -- The lock on the event's row makes concurrent retries create one job.
  perform from rowbell.events e where e.seq = seq and target.id = any (e.fanout) for no key update;
  if not found then
    return null;
  end if;
  insert into rowbell.jobs_waiting (subscription_id, event_seq, state, run_at, attempts, uncounted)
    select target.id, seq, 'waiting', now(), a.attempts, a.attempts + 1
      from (select coalesce(max(a.attempt), 0) as attempts from rowbell.attempts a
             where a.event_seq = seq and a.subscription_id = target.id) as a
     where not exists (select from rowbell.jobs j where j.subscription_id = target.id and j.event_seq = seq)
    on conflict do nothing;
  get diagnostics made = row_count;
  perform rowbell.notify('rowbell_jobs', 'requeue');
  return to_jsonb(case when made > 0 then 'delivered' else 'open' end);
end $$;

-- Cancels a job. It stays visible until it is requeued or its event is pruned. Jobs that it blocked in an ordered subscription
-- continue. Returns false if the job does not exist. A job that is being sent cannot be cancelled.
create or replace function rowbell.cancel_job(subscription text, seq bigint) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  answer jsonb;
begin
  insert into rowbell.calls (name, arguments)
    values ('cancel_job', jsonb_build_object('subscription', subscription, 'seq', seq)) returning result into answer;
  return answer::boolean;
end $$;

create or replace function rowbell.cancel_job_as(caller name, arguments jsonb) returns jsonb
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_variable
declare
  seq        constant bigint := arguments ->> 'seq';
  target     constant rowbell.subscriptions := rowbell.subscription_require(caller, arguments ->> 'subscription');
  open_job   rowbell.jobs;
  of_subject text;
begin
  if target.kind = 'sse' then
    raise exception 'rowbell.cancel_job: jobs of the stream cannot be cancelled' using errcode = 'invalid_parameter_value';
  end if;
  -- Never lock a job that is being sent: the dispatcher finishes jobs in batches, and the whole batch would wait.
  select * into open_job from rowbell.jobs j
   where j.subscription_id = target.id and j.event_seq = seq and (j.lease_until is null or j.lease_until < now()) for update;
  if not found and exists (select from rowbell.jobs j where j.subscription_id = target.id and j.event_seq = seq) then
    raise exception 'rowbell.cancel_job: it is being sent at this moment' using errcode = 'object_in_use', hint = 'Try again when the attempt has ended.';
  elsif found then
    delete from rowbell.jobs j where j.subscription_id = target.id and j.event_seq = seq;
    insert into rowbell.jobs_waiting (subscription_id, event_seq, state, attempts, uncounted, subject)
      select target.id, seq, 'cancelled', open_job.attempts, open_job.uncounted,
             case when target.ordered then (select e.subject from rowbell.events e where e.seq = seq) end
      on conflict (subscription_id, event_seq) do update set state = 'cancelled', run_at = null, blocked = false;
  else
    update rowbell.jobs_waiting w set state = 'cancelled', run_at = null, blocked = false
     where w.subscription_id = target.id and w.event_seq = seq and w.state <> 'cancelled';
    if not found then
      return to_jsonb(false);
    end if;
  end if;
  -- As in dispatcher/store/sql/job_unblock.sql, the claim checks again for earlier open jobs.
  select w.subject into of_subject from rowbell.jobs_waiting w where w.subscription_id = target.id and w.event_seq = seq;
  with next as (
    delete from rowbell.jobs_waiting w
     where (w.subscription_id, w.event_seq) in (
             select h.subscription_id, h.event_seq
               from (select k.* from rowbell.jobs_waiting k
                      where k.subscription_id = target.id and k.subject = of_subject and k.state <> 'cancelled'
                      order by k.event_seq limit 1 for update) as h
              where h.blocked)
    returning w.*)
  insert into rowbell.jobs (subscription_id, event_seq, attempts, uncounted)
    select n.subscription_id, n.event_seq, n.attempts, n.uncounted from next n on conflict do nothing;
  perform rowbell.notify('rowbell_jobs', 'requeue');
  return to_jsonb(true);
end $$;

-- Cancels a poisoned event. Webhooks and indexes do not get it, and jobs that it blocked continue. The stream still gets it, because
-- the stream must be complete (G5). The event stays visible until it is pruned, and rowbell.replay can still deliver it. Returns false
-- if the event does not exist or is not poisoned.
create or replace function rowbell.cancel_event(seq bigint) returns boolean
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_variable
declare
  of_subject text;
  streams    int[];
begin
  update rowbell.events e
     set fanned_out_at = now(),
         fanout = array(select r.subscription_id from rowbell.routes r join rowbell.subscriptions s on s.id = r.subscription_id
                         where s.kind = 'sse' and r.type_id = e.type_id
                           and (r.scope is null or r.scope = coalesce(e.scope, '') or e.scope = '*'))
   where e.seq = cancel_event.seq and e.poisoned_at is not null and e.fanned_out_at is null
  returning e.subject, e.fanout into of_subject, streams;
  if not found then
    return false;
  end if;
  delete from rowbell.events_set_aside a where a.event_seq = cancel_event.seq;
  insert into rowbell.jobs (subscription_id, event_seq) select s, seq from unnest(streams) as s;
  -- As in dispatcher/store/sql/job_unblock.sql, the claim checks again for earlier open jobs.
  with next as (
    delete from rowbell.jobs_waiting w
     where w.ctid = any (array(
             select h.at
               from rowbell.subscriptions s
              cross join lateral (
                select k.ctid as at, k.blocked
                  from rowbell.jobs_waiting k
                 where k.subscription_id = s.id and k.subject = of_subject and k.state <> 'cancelled'
                 order by k.event_seq limit 1 for update skip locked) as h
              where s.ordered and h.blocked))
    returning w.*)
  insert into rowbell.jobs (subscription_id, event_seq, attempts, uncounted)
    select n.subscription_id, n.event_seq, n.attempts, n.uncounted from next n on conflict do nothing;
  perform rowbell.notify('rowbell_jobs', 'requeue');
  perform rowbell.notify('rowbell_fanned', seq::text);
  return true;
end $$;

-- Creates jobs for past events that match a subscription but never went to it. Examines at most `most` events (1 to 10,000) after
-- after_seq (0 at first). Returns the number of jobs (dry_run only counts), the last seq examined (pass it to the next call; NULL at
-- the end), and the number examined. Each call may be its own transaction: no event gets a second job.
create or replace function rowbell.replay(subscription text, since timestamptz, until timestamptz default null, after_seq bigint default 0,
                                         most int default 1000, dry_run boolean default false)
returns table (queued bigint, last_seq bigint, looked_at bigint)
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  answer jsonb;
begin
  insert into rowbell.calls (name, arguments)
    values ('replay', jsonb_build_object('subscription', subscription, 'since', since, 'until', until, 'after_seq', after_seq, 'most', most,
                                         'dry_run', dry_run)) returning result into answer;
  queued := answer ->> 'queued';
  last_seq := answer ->> 'last_seq';
  looked_at := answer ->> 'looked_at';
  return next;
end $$;

create or replace function rowbell.replay_as(caller name, arguments jsonb) returns jsonb
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_variable
declare
  since     constant timestamptz := arguments ->> 'since';
  until     constant timestamptz := arguments ->> 'until';
  after_seq constant bigint      := arguments ->> 'after_seq';
  most      constant int         := case when arguments ->> 'most' is not null then least((arguments ->> 'most')::bigint, 10000) end;
  target    constant rowbell.subscriptions := rowbell.subscription_require(caller, arguments ->> 'subscription');
  first_seq bigint;
  wanted    bigint[];
  queued    bigint;
  last_seq  bigint;
  looked_at bigint;
begin
  if target.kind = 'sse' then
    raise exception 'rowbell.replay: the stream has its own replay' using errcode = 'invalid_parameter_value', hint = 'Clients send Last-Event-ID.';
  end if;
  if since is null or coalesce(most, 0) < 1 then
    raise exception 'rowbell.replay: since and most must be given' using errcode = 'invalid_parameter_value';
  end if;
  first_seq := after_seq + 1;
  if after_seq = 0 then
    first_seq := rowbell.seq_before(since) + 1;
  end if;

  with looked as materialized (
    select e.seq, e.type_id, e.scope, e.key, e.op, e.subject, e.data, e.occurred_at, e.fanned_out_at, e.fanout
      from rowbell.events e where e.seq >= first_seq order by e.seq limit most)
  select max(l.seq), count(*),
         array_agg(l.seq order by l.seq) filter (
           where l.fanned_out_at is not null and l.occurred_at >= since and (until is null or l.occurred_at < until)
             and not target.id = any (l.fanout)
             -- The relay's rule (relay/sql/fan_out.sql).
             and exists (select from rowbell.routes r
                          where r.type_id = l.type_id and r.subscription_id = target.id
                            and (r.scope is null or r.scope = coalesce(l.scope, '') or l.scope = '*'))
             and case when target.condition is null then true
                      else rowbell.condition_alone(coalesce(l.data, jsonb_build_object(
                             'table', case when l.key is null then l.subject else left(l.subject, -1 - length(l.key)) end,
                             'key', coalesce(l.key, ''), 'op', l.op)), target.condition) is not distinct from 'true' end)
    into last_seq, looked_at, wanted from looked l;
  queued := coalesce(cardinality(wanted), 0);
  if queued = 0 or (arguments ->> 'dry_run')::boolean then
    return jsonb_build_object('queued', queued, 'last_seq', last_seq, 'looked_at', looked_at);
  end if;

  -- Mark the events first, and create jobs only for the marked ones (G3).
  with marked as (
    update rowbell.events e set fanout = e.fanout || target.id
     where e.seq = any (wanted) and e.fanned_out_at is not null and not target.id = any (e.fanout)
    returning e.seq, e.subject),
  ready as (
    insert into rowbell.jobs (subscription_id, event_seq)
      select target.id, m.seq from marked m where target.state = 'active' on conflict do nothing),
  held as (
    insert into rowbell.jobs_waiting (subscription_id, event_seq, state, subject)
      select target.id, m.seq, 'held', case when target.ordered then m.subject end from marked m where target.state <> 'active'
      on conflict do nothing)
  select count(*) into queued from marked;
  perform rowbell.notify('rowbell_jobs', target.kind || ' ' || (target.id % 64) || ' ' || wanted[1]);
  return jsonb_build_object('queued', queued, 'last_seq', last_seq, 'looked_at', looked_at);
end $$;
