-- Creates jobs for past events.

-- PUBLIC for subscribe, index, operator.
-- Creates jobs for past events that match a subscription but never went to it. Examines at most `most` events (1 to
-- 10,000) after after_seq (0 at first). Returns the number of jobs (dry_run only counts), the last seq examined (pass
-- it to the next call; NULL at the end), and the number examined. Each call may be its own transaction: no event gets a
-- second job.
-- again: also replays delivered events, but no event that still has a job, even a poisoned or cancelled job.
-- types: only events that match one of these patterns.
-- rate: the jobs become due at this many per second, from start_at (default: now). For the next call, add queued / rate
-- seconds to start_at.
create or replace function rowbell.replay(
  subscription text, since timestamptz, until timestamptz default null, after_seq bigint default 0,
  most int default 1000, dry_run boolean default false, again boolean default false, types text[] default null,
  rate float8 default null, start_at timestamptz default null)
returns table (queued bigint, last_seq bigint, looked_at bigint)
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  erased bigint;
begin
  select * into queued, last_seq, looked_at, erased from rowbell.replay_counted(
    subscription, since, until, after_seq, most, dry_run, again, types, rate, start_at);
  if erased > 0 then
    raise warning 'rowbell.replay: erased events were skipped: %', erased;
  end if;
  return next;
end $$;

-- True if the subscription has a job of this event, in any state.
create or replace function rowbell.job_exists(subscription int, seq bigint) returns boolean
language sql stable
return exists (select from rowbell.jobs j where j.subscription_id = subscription and j.event_seq = seq)
    or exists (select from rowbell.jobs_waiting w where w.subscription_id = subscription and w.event_seq = seq);

-- INTERNAL for everybody. It checks its caller's rights itself.
-- Does the work of rowbell.replay. `erased` counts the events that it has skipped for that reason, also if their data
-- can no longer tell whether the condition wants them.
create or replace function rowbell.replay_counted(
  subscription text, since timestamptz, until timestamptz, after_seq bigint, most int, dry_run boolean, again boolean,
  types text[], rate float8, start_at timestamptz, ticket text default rowbell.caller_ticket())
returns table (queued bigint, last_seq bigint, looked_at bigint, erased bigint)
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set jit = off as $$
#variable_conflict use_variable
declare
  caller    constant name := rowbell.caller_of(ticket, 'rowbell.replay');
  target    constant rowbell.subscriptions := rowbell.subscription_require(caller, subscription);
  -- Times rise with seq only roughly, so the end has a margin. An object can be built at any later time.
  end_seq   constant bigint := 200 + rowbell.seq_before(
    case when until is null or exists (select from rowbell.routes r join rowbell.object_types o using (type_id)
                                        where r.subscription_id = target.id)
         then 'infinity' else until + interval '1 minute' end);
  on_values constant boolean := rowbell.condition_may_read_values(target.condition);
  first_seq bigint;
  wanted    bigint[];
begin
  if target.kind = 'sse' then
    raise exception 'rowbell.replay: the stream has its own replay'
      using errcode = 'invalid_parameter_value', hint = 'Clients send Last-Event-ID.';
  elsif target.kind in ('builder', 'tracker') then
    raise exception 'rowbell.replay: % builds object events, each only once', quote_literal(target.name)
      using errcode = 'feature_not_supported', hint = 'Replay them to a subscription that gets its types.';
  end if;
  perform rowbell.refuse_left('rowbell.replay', target) where target.left_at is not null;
  perform rowbell.refuse('rowbell.replay', 'since and most must be given') where since is null or coalesce(most, 0) < 1;
  if rate is not null and target.state <> 'active' then
    raise exception 'rowbell.replay: % is %, so its jobs would be held and lose their pace',
      quote_literal(target.name), target.state
      using errcode = 'object_not_in_prerequisite_state',
            hint = 'Replay without a rate, then run rowbell subscription resume --rate.';
  end if;
  perform rowbell.refuse('rowbell.replay', 'rate must be 0.0001 to 100000') where rate not between 0.0001 and 100000;
  perform rowbell.refuse('rowbell.replay', 'start_at must be within 100 years')
    where start_at > now() + interval '100 years';   -- dispatchers compute the time until the next due job
  first_seq := after_seq + 1;
  if after_seq = 0 then
    perform rowbell.warn_unknown_types(types, target.kind);
    first_seq := rowbell.seq_before(since) + 1;
  end if;

  -- Most events are other tenants', so the routes are read once and tested first. It is the relay's rule
  -- (relay/sql/fan_out.sql).
  with own_routes as materialized (select r.type_id, r.scope from rowbell.routes r where r.subscription_id = target.id),
  looked as materialized (
    select e.ctid as at, e.seq,
           e.type_id in (select r.type_id from own_routes r where r.scope is null)
           or (e.type_id, split_part(coalesce(e.scope, ''), chr(31), 1))
              in (select r.type_id, r.scope from own_routes r where r.scope is not null)
           or e.scope = '*' and e.type_id in (select r.type_id from own_routes r) as is_routed
      from rowbell.events e where e.seq between first_seq and end_seq order by e.seq limit least(most, 10000)),
  routed as materialized (
    select e.seq, e.type_id, e.scope, e.key, e.op, e.subject, e.data, e.fanned_out_at, e.fanout,
           rowbell.event_is_within(e, since, until) as is_within,
           rowbell.event_kind(e) as kind, rowbell.net_is_partial(e) as is_partial,
           rowbell.may_have_document(e) and rowbell.event_is_read(e) as is_read,
           (select true from rowbell.erased_events x where x.event_seq = e.seq) is not null as is_erased
      from rowbell.events e where e.ctid = any (array(select k.at from looked k where k.is_routed)))
  select (select max(k.seq) from looked k), (select count(*) from looked),
         array_agg(l.seq order by l.seq) filter (
           where l.fanned_out_at is not null and l.is_within
             and (not target.id = any (l.fanout) or again and (l.is_erased or not rowbell.job_exists(target.id, l.seq)))
             and l.kind in ('row', 'collection', 'domain')
             and l.type_id not in (select t.id from rowbell.event_types t
                                    where t.type in ('rowbell.backfill.done', 'rowbell.test'))
             -- An alert with a scope was made for one worker (rowbell.announce).
             and (l.scope is null or l.type_id not in (select t.id from rowbell.event_types t
                                                        where t.type ^@ 'rowbell.subscription.'))
             and (types is null
                  or l.type_id in (select t.id from rowbell.event_types t, unnest(types) as p
                                    where rowbell.type_matches(p, t.type)))
             and not l.is_read
             -- A route may outlast the wish for a table's type (retired_routes.sql).
             and (target.kind = 'index'
                  or l.type_id in (select t.id from rowbell.event_types t
                                    where t.published_id is null or rowbell.route_wanted(target, t)))
             and (l.kind <> 'collection' or not exists (select from rowbell.ddl_skips(array[target.id], array[l.seq])))
             and not l.is_partial
             and case when target.condition is null or on_values or l.is_erased then true
                      else rowbell.condition_alone(coalesce(l.data, rowbell.event_address(
                             (select t.type from rowbell.event_types t where t.id = l.type_id), l.key, l.op)),
                             target.condition) is not distinct from 'true' end)
    into last_seq, looked_at, wanted from routed l;
  erased := coalesce(cardinality(wanted), 0);
  wanted := rowbell.events_unerased(wanted);
  erased := erased - cardinality(wanted);
  if on_values then   -- in batches of a relay's size, because the values of a batch are held at once
    wanted := array(select v.seq from generate_series(1, cardinality(wanted), 200) as first
                     cross join rowbell.condition_verdicts(target.id, wanted[first:first + 199]) v
                     where v.verdict = 'true' order by v.seq);
  end if;
  queued := coalesce(cardinality(wanted), 0);
  if queued > 0 and dry_run is not true then
    queued := rowbell.replay_seqs(target, wanted, again, rate, greatest(start_at, now()));
  end if;
  return next;
end $$;

-- Creates the jobs of a replay, for seqs in ascending order. Returns their number. As with retry_job, a repeated
-- delivery counts as manual, and attempt numbers continue.
create or replace function rowbell.replay_seqs(
  target rowbell.subscriptions, seqs bigint[], again boolean, rate float8, start_at timestamptz)
returns bigint
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  queued bigint;
  added  bigint[];
begin
  perform rowbell.lower_order_mark(target, seqs[1]);
  -- Lock the events first. The next statement then sees the jobs of a concurrent replay or retry, and makes no second
  -- job for an event (G3).
  perform from rowbell.events e where e.seq = any (seqs) order by e.seq for no key update;
  seqs := rowbell.events_unerased(seqs);   -- an erasure may have had the locks
  with chosen as materialized (
    select e.seq, rowbell.order_key(e.subject, e.scope, target.order_by_scope) as subject, a.attempts,
           case when target.id = any (e.fanout) then a.attempts + 1 else 0 end as uncounted,
           start_at + (row_number() over (order by e.seq) - 1) / rate * interval '1 second' as run_at
      from unnest(seqs) as s (seq)
     cross join lateral (select * from rowbell.events v where v.seq = s.seq limit 1) e
     cross join lateral (
       select coalesce(max(t.attempt), 0) as attempts from rowbell.attempts_of(e.seq) t
        where t.subscription_id = target.id) a
     where not target.id = any (e.fanout) or again and not rowbell.job_exists(target.id, e.seq)),
  -- Unchanged rows are written too. A REPEATABLE READ transaction that cannot see our jobs then fails when it locks
  -- their events.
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
  select count(*), array_agg(c.seq) into queued, added from chosen c;
  perform rowbell.expiry_restart(target, seqs, start_at + coalesce(queued / rate, 0) * interval '1 second');
  if rate is null then
    perform rowbell.turns_give(target.id, added) where target.takes_turns;
    perform rowbell.jobs_wake(array[target.id], seqs[1]);
  else
    perform rowbell.jobs_announce_requeue(target.id);
  end if;
  return queued;
end $$;
