-- Requeue, retry, cancel and replay, for operators and applications.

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

-- Requeues at most `most` (NULL: all) jobs of the caller's subscriptions, selected by subscription, event seq, event time and state.
-- States are poisoned, cancelled, waiting (retried now) and held (only of active subscriptions, and not blocked by an earlier job). The
-- next attempt counts as manual. The retry schedule then restarts, and attempt numbers continue.
-- If a job was poisoned by its condition, the condition is evaluated again, and the job is removed if the result is false or null.
-- While the condition is set aside, the job stays unchanged.
-- Returns the number of requeued and removed jobs. dry_run only counts.
create or replace function rowbell.requeue_jobs(subscription text default null, ids bigint[] default null,
                                               since timestamptz default null, until timestamptz default null,
                                               dry_run boolean default false,
                                               states text[] default '{poisoned}', most int default null)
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
         and (ids is null or only_id is not null
              or s.id = any (array(select distinct w.subscription_id from rowbell.jobs_waiting w where w.event_seq = any (ids))))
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
  lowest      bigint;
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
  -- The jobs become ready here. A dispatcher would have to move them between the rounds of other subscriptions.
  moved as (
    delete from rowbell.jobs_waiting w
     where target.state = 'active' and w.ctid = any (array(select c.at from chosen c where not c.unwanted))
    returning w.event_seq, w.attempts),
  ready as (
    insert into rowbell.jobs (subscription_id, event_seq, attempts, uncounted)
    select target.id, m.event_seq, m.attempts, m.attempts + 1 from moved m on conflict do nothing),
  due as (   -- a dispatcher will hold them
    update rowbell.jobs_waiting w set state = 'waiting', run_at = now(), uncounted = w.attempts + 1
     where target.state <> 'active' and w.ctid = any (array(select c.at from chosen c where not c.unwanted))
    returning 1)
  select case when dry_run then (select count(*) from selected) else count(*) + (select count(*) from due) + (select count(*) from ended) end,
         min(m.event_seq)
    into found_count, lowest from moved m;
  if lowest is not null then
    perform rowbell.notify('rowbell_jobs', concat_ws(' ', target.kind, target.id % 64, lowest));
  end if;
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
  perform rowbell.lower_order_mark(target, seq);
  -- Writing the event's row makes concurrent retries create one job, as in replay_seqs.
  update rowbell.events e set fanout = e.fanout where e.seq = seq and target.id = any (e.fanout);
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
  seq    constant bigint := arguments ->> 'seq';
  target constant rowbell.subscriptions := rowbell.subscription_require(caller, arguments ->> 'subscription');
begin
  -- Never lock a job that is being sent: the dispatcher finishes jobs in batches, and the whole batch would wait.
  perform from rowbell.jobs_waiting w where w.subscription_id = target.id and w.event_seq = seq for update;
  perform from rowbell.jobs j
    where j.subscription_id = target.id and j.event_seq = seq and (j.lease_until is null or j.lease_until < now()) for update;
  if not found and exists (select from rowbell.jobs j where j.subscription_id = target.id and j.event_seq = seq) then
    raise exception 'rowbell.cancel_job: it is being sent at this moment' using errcode = 'object_in_use', hint = 'Try again when the attempt has ended.';
  end if;
  return to_jsonb(rowbell.cancel_seqs(target, array[seq]) > 0);
end $$;

-- Cancels the jobs of these events, as cancel_job does. Skips jobs that are being sent or are locked. Returns the number cancelled.
create or replace function rowbell.cancel_jobs(subscription text, ids bigint[]) returns bigint
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  answer jsonb;
begin
  insert into rowbell.calls (name, arguments)
    values ('cancel_jobs', jsonb_build_object('subscription', subscription, 'ids', ids)) returning result into answer;
  return answer::bigint;
end $$;

create or replace function rowbell.cancel_jobs_as(caller name, arguments jsonb) returns jsonb
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
  return rowbell.cancel_seqs(rowbell.subscription_require(caller, arguments ->> 'subscription'), rowbell.call_texts(arguments, 'ids')::bigint[]);
end $$;

create or replace function rowbell.cancel_seqs(target rowbell.subscriptions, seqs bigint[]) returns bigint
language plpgsql set search_path = pg_catalog, pg_temp set enable_seqscan = off set enable_bitmapscan = off set jit = off as $$
declare
  subjects text[];   -- one for each cancelled job
begin
  if target.kind = 'sse' then
    raise exception 'rowbell.cancel_job: jobs of the stream cannot be cancelled' using errcode = 'invalid_parameter_value';
  end if;
  with ready as (
    delete from rowbell.jobs j
     where j.ctid = any (array(
             select l.at from unnest(seqs) as seq, lateral (
               select k.ctid as at from rowbell.jobs k
                where k.subscription_id = target.id and k.event_seq = seq and (k.lease_until is null or k.lease_until < now())
                limit 1 for update skip locked) l))
    returning j.*),
  moved as (
    insert into rowbell.jobs_waiting (subscription_id, event_seq, state, attempts, uncounted, subject)
      select target.id, r.event_seq, 'cancelled', r.attempts, r.uncounted,
             case when target.ordered then (select e.subject from rowbell.events e where e.seq = r.event_seq) end
        from ready r
      on conflict (subscription_id, event_seq) do update set state = 'cancelled', run_at = null, blocked = false
    returning subject)
  select array_agg(m.subject) into subjects from moved m;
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
  -- As in dispatcher/store/sql/job_unblock.sql, the claim checks again for earlier open jobs.
  with next as (
    delete from rowbell.jobs_waiting w
     where w.ctid = any (array(
             select h.at
               from (select distinct unnest(subjects) as subject) s
              cross join lateral (
                select k.ctid as at, k.blocked from rowbell.jobs_waiting k
                 where k.subscription_id = target.id and k.subject between s.subject and s.subject and k.state <> 'cancelled'
                 order by k.subject, k.event_seq limit 1 for update skip locked) h
              where s.subject is not null and h.blocked))
    returning w.*)
  insert into rowbell.jobs (subscription_id, event_seq, attempts, uncounted)
    select n.subscription_id, n.event_seq, n.attempts, n.uncounted from next n on conflict do nothing;
  perform rowbell.notify('rowbell_jobs', 'requeue');
  return cardinality(subjects);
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
                           and (r.scope is null or r.scope = split_part(coalesce(e.scope, ''), chr(31), 1) or e.scope = '*'))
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
                 where k.subscription_id = s.id and k.subject between of_subject and of_subject and k.state <> 'cancelled'
                 order by k.subject, k.event_seq limit 1 for update skip locked) as h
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
-- again: also events that were delivered; not those that still have a job, even a poisoned or cancelled one. types: only events that match
-- one of these patterns. rate: the jobs become due at this many per second, from start_at (default: now). For the next call, add
-- queued / rate seconds to start_at.
create or replace function rowbell.replay(subscription text, since timestamptz, until timestamptz default null, after_seq bigint default 0,
                                         most int default 1000, dry_run boolean default false, again boolean default false,
                                         types text[] default null, rate float8 default null, start_at timestamptz default null)
returns table (queued bigint, last_seq bigint, looked_at bigint)
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  answer jsonb;
begin
  insert into rowbell.calls (name, arguments)
    values ('replay', jsonb_build_object('subscription', subscription, 'since', since, 'until', until, 'after_seq', after_seq, 'most', most,
                                         'dry_run', dry_run, 'again', again, 'types', types, 'rate', rate, 'start_at', start_at))
    returning result into answer;
  queued := answer ->> 'queued';
  last_seq := answer ->> 'last_seq';
  looked_at := answer ->> 'looked_at';
  return next;
end $$;

-- True if the subscription has a job of this event, in any state.
create or replace function rowbell.job_exists(subscription int, seq bigint) returns boolean
language sql stable
return exists (select from rowbell.jobs j where j.subscription_id = subscription and j.event_seq = seq)
    or exists (select from rowbell.jobs_waiting w where w.subscription_id = subscription and w.event_seq = seq);

create or replace function rowbell.replay_as(caller name, arguments jsonb) returns jsonb
language plpgsql security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set enable_bitmapscan = off set jit = off as $$
#variable_conflict use_variable
declare
  since     constant timestamptz := arguments ->> 'since';
  until     constant timestamptz := arguments ->> 'until';
  after_seq constant bigint      := arguments ->> 'after_seq';
  most      constant int         := case when arguments ->> 'most' is not null then least((arguments ->> 'most')::bigint, 10000) end;
  target    constant rowbell.subscriptions := rowbell.subscription_require(caller, arguments ->> 'subscription');
  again     constant boolean     := (arguments ->> 'again')::boolean is true;
  types     constant text[]      := rowbell.call_texts(arguments, 'types');
  rate      constant float8      := arguments ->> 'rate';
  start_at  constant timestamptz := greatest((arguments ->> 'start_at')::timestamptz, now());
  -- Times rise with seq only roughly, so the end has a margin.
  end_seq   constant bigint      := rowbell.seq_before(coalesce(until + interval '1 minute', 'infinity')) + 200;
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
  if rate is not null and target.state <> 'active' then
    raise exception 'rowbell.replay: % is %, so its jobs would be held and lose their pace', quote_literal(target.name), target.state
      using errcode = 'object_not_in_prerequisite_state', hint = 'Replay without a rate, then run rowbell subscription resume --rate.';
  end if;
  if rate not between 0.0001 and 100000 then
    raise exception 'rowbell.replay: rate must be 0.0001 to 100000' using errcode = 'invalid_parameter_value';
  end if;
  if start_at > now() + interval '100 years' then   -- dispatchers compute the time until the next due job
    raise exception 'rowbell.replay: start_at must be within 100 years' using errcode = 'invalid_parameter_value';
  end if;
  first_seq := after_seq + 1;
  if after_seq = 0 then
    perform rowbell.warn_unknown_types(types, target.kind);
    first_seq := rowbell.seq_before(since) + 1;
  end if;

  with looked as materialized (
    select e.seq, e.type_id, e.scope, e.key, e.op, e.subject, e.data, e.occurred_at, e.fanned_out_at, e.fanout
      from rowbell.events e where e.seq between first_seq and end_seq order by e.seq limit most)
  select max(l.seq), count(*),
         array_agg(l.seq order by l.seq) filter (
           where l.fanned_out_at is not null and l.occurred_at >= since and (until is null or l.occurred_at < until)
             and (not target.id = any (l.fanout) or again and not rowbell.job_exists(target.id, l.seq))
             and (types is null or l.type_id in (select t.id from rowbell.event_types t, unnest(types) as p where rowbell.type_matches(p, t.type)))
             -- The relay's rule (relay/sql/fan_out.sql).
             and exists (select from rowbell.routes r
                          where r.type_id = l.type_id and r.subscription_id = target.id
                            and (r.scope is null or r.scope = split_part(coalesce(l.scope, ''), chr(31), 1) or l.scope = '*'))
             and case when target.condition is null then true
                      else rowbell.condition_alone(coalesce(l.data, jsonb_build_object(
                             'table', case when l.key is null then l.subject else left(l.subject, -1 - length(l.key)) end,
                             'key', coalesce(l.key, ''), 'op', l.op)), target.condition) is not distinct from 'true' end)
    into last_seq, looked_at, wanted from looked l;
  queued := coalesce(cardinality(wanted), 0);
  if queued > 0 and (arguments ->> 'dry_run')::boolean is not true then
    queued := rowbell.replay_seqs(target, wanted, again, rate, start_at);
  end if;
  return jsonb_build_object('queued', queued, 'last_seq', last_seq, 'looked_at', looked_at);
end $$;

-- Creates the jobs of a replay, for seqs in ascending order. Returns their number. As with retry_job, a repeated delivery counts as manual,
-- and attempt numbers continue.
create or replace function rowbell.replay_seqs(target rowbell.subscriptions, seqs bigint[], again boolean, rate float8, start_at timestamptz)
returns bigint language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  queued bigint;
begin
  perform rowbell.lower_order_mark(target, seqs[1]);
  -- Lock the events first. The next statement then sees the jobs of a concurrent replay or retry, and makes no second one (G3).
  perform from rowbell.events e where e.seq = any (seqs) order by e.seq for no key update;
  with chosen as materialized (
    select e.seq, e.subject, a.attempts, case when target.id = any (e.fanout) then a.attempts + 1 else 0 end as uncounted,
           start_at + (row_number() over (order by e.seq) - 1) / rate * interval '1 second' as run_at
      from unnest(seqs) as s (seq)
     cross join lateral (select * from rowbell.events v where v.seq = s.seq limit 1) e
     cross join lateral (
       select coalesce(max(t.attempt), 0) as attempts from rowbell.attempts t where t.event_seq = e.seq and t.subscription_id = target.id) a
     where not target.id = any (e.fanout) or again and not rowbell.job_exists(target.id, e.seq)),
  -- Unchanged rows are written too. A REPEATABLE READ transaction that cannot see our jobs then fails when it locks their events.
  marked as (
    update rowbell.events e set fanout = array_remove(e.fanout, target.id) || target.id where e.seq = any (seqs)),
  ready as (
    insert into rowbell.jobs (subscription_id, event_seq, attempts, uncounted)
      select target.id, c.seq, c.attempts, c.uncounted from chosen c where target.state = 'active' and rate is null
      on conflict do nothing),
  waiting as (
    insert into rowbell.jobs_waiting (subscription_id, event_seq, state, run_at, attempts, uncounted, subject)
      select target.id, c.seq, case when rate is null then 'held' else 'waiting' end, c.run_at, c.attempts, c.uncounted,
             case when target.ordered then c.subject end
        from chosen c where target.state <> 'active' or rate is not null
      on conflict do nothing)
  select count(*) into queued from chosen;
  perform rowbell.notify('rowbell_jobs', case when rate is null then target.kind || ' ' || (target.id % 64) || ' ' || seqs[1] else 'requeue' end);
  return queued;
end $$;
