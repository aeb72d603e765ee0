-- Retention: deletes what has expired or has lost its subscription, in bounded steps.

-- Deletes the values, answers and other notes in a range of seqs whose event is gone, also by hand.
create or replace function rowbell.prune_event_parts(after_seq bigint, highest bigint, most bigint) returns void
language plpgsql as $$
declare
  part    name;
  orphans tid[];
begin
  for part in
      select t.name from rowbell.table_bounds() t
       where t.pruned_with = 'events' and t.name not in ('events', 'steps') loop
    execute format($sql$
      select array(select k.ctid from rowbell.%I k
                    where k.event_seq > $1 and k.event_seq <= $2
                      and (select e.seq from rowbell.events e
                            where e.seq between k.event_seq and k.event_seq order by e.seq limit 1) is null
                    order by k.event_seq limit $3 for update skip locked)$sql$, part)
      into orphans using after_seq, highest, most;
    perform rowbell.prune_rows(part, orphans);
  end loop;
end $$;

-- Deletes some steps whose events were deleted by hand. It reads the pruned end of their index, so only the first step
-- of a round calls it.
create or replace function rowbell.prune_orphan_steps() returns void
language plpgsql set enable_seqscan = off set enable_bitmapscan = off as $$
declare
  oldest constant bigint := (select s.seq from rowbell.steps s order by s.xact limit 1);
begin
  if oldest is not null and not exists (select from rowbell.events e where e.seq = oldest) then
    delete from rowbell.steps d where d.ctid = any (array(
      select o.ctid from (select s.ctid, s.seq from rowbell.steps s order by s.xact limit 10000) o
       where (select true from rowbell.events e where e.seq = o.seq) is null));
  end if;
end $$;

-- Deletes the steps of expired events, and returns the events that may go too. It keeps what a fold has yet to read
-- (values/net_fold.sql): a covered event while its survivor waits, and a collection event while its transaction does.
create or replace function rowbell.prune_steps(expired tid[]) returns tid[]
language plpgsql set enable_seqscan = off set enable_bitmapscan = off set enable_hashjoin = off
set enable_mergejoin = off as $$
begin
  if (select true from rowbell.steps s order by s.xact desc limit 1) is null then
    return expired;
  end if;
  with looked as materialized (
    select e.ctid as at, e.xact, e.key, case when rowbell.event_is_covered(e) then e.fanout_via[1] end as survivor,
           (select s.ctid from rowbell.steps s
             where (s.xact, s.subject, s.scope, s.seq) = (e.xact, e.subject, coalesce(e.scope, ''), e.seq)) as step
      from rowbell.events e where e.ctid = any (expired)),
  unfinished as materialized (
    select t.xact from (select distinct l.xact from looked l where l.key is null and l.step is not null offset 0) t
     where (select true from rowbell.steps s
             where s.xact = t.xact and (select e.fanned_out_at is null from rowbell.events e where e.seq = s.seq)
             limit 1)),
  free as materialized (
    select l.at, l.step from looked l
     where case when l.step is null then true
                when l.key is null then l.xact not in (select u.xact from unfinished u)
                -- A cancelled survivor that was never folded is known by the other steps (rowbell.net_is_partial).
                else (select e.fanned_out_at is null or e.poisoned_at is not null
                        from rowbell.events e where e.seq = l.survivor) is not true end),
  gone as (delete from rowbell.steps s where s.ctid = any (array(select f.step from free f)))
  select array(select f.at from free f) into expired;
  return expired;
end $$;

-- True if an event has jobs, and all of them are cancelled. prune_events explains the form of the lookups.
create or replace function rowbell.event_is_cancelled(seq bigint, fanout int[]) returns boolean
language plpgsql stable as $$
begin
  if (select w.state = 'cancelled' from rowbell.jobs_waiting w
       where w.event_seq between seq and seq order by w.event_seq limit 1) is not true then
    return false;
  end if;
  return (select true from rowbell.jobs_waiting w
           where w.event_seq between seq and seq and w.state || '' <> 'cancelled' order by w.event_seq limit 1) is null
     and not exists (select from unnest(fanout) as f (id)
                      cross join lateral (select from rowbell.jobs j
                                           where j.subscription_id = f.id and j.event_seq = seq limit 1) j);
end $$;

-- INTERNAL for dispatcher, operator.
-- Deletes fanned-out events that are past their retention. Examines at most `most` events after after_seq (0 at first).
-- Keeps events that are not fanned out (including poisoned ones), that a job refers to, or that are locked. Cancelled
-- jobs go with their event, and no earlier, or they would look delivered. Returns the number of deleted events and the
-- last seq examined (NULL if the remaining events are too young).
create or replace function rowbell.prune_events(older_ms bigint, after_seq bigint default 0, most int default 1000)
returns table (pruned bigint, last_seq bigint)
language plpgsql security definer set search_path = pg_catalog, pg_temp set enable_sort = off set jit = off as $$
#variable_conflict use_variable
declare
  before constant timestamptz := now() - older_ms * interval '1 millisecond';
  highest bigint;
  expired tid[];
begin
  -- Each lookup here can only be an index probe for one event, whatever the statistics say
  -- (docs/internals/decisions/0006-plans.md). A range of one seq with `order by` chooses the index on that seq, `|| ''`
  -- hides the state from the partial indexes, and `offset 0` keeps the outer conditions out of the subquery.
  perform rowbell.prune_rows('jobs_waiting', array(
           select k.at
             from (select o.seq
                     from (select e.seq, e.fanned_out_at, e.fanout from rowbell.events e
                            where e.seq > after_seq order by e.seq limit most) o
                    where case when o.fanned_out_at < before then rowbell.event_is_cancelled(o.seq, o.fanout) end
                   offset 0) l
            cross join lateral (
              select j.ctid as at, j.state from rowbell.jobs_waiting j
               where j.event_seq >= l.seq and j.event_seq <= l.seq and j.state || '' = 'cancelled'
               order by j.event_seq offset 0
                 for update skip locked) k
            where k.state = 'cancelled'));
  with looked as materialized (
    select e.ctid as at, e.seq, e.occurred_at, e.fanned_out_at, e.fanout
      from rowbell.events e where e.seq > after_seq order by e.seq limit most)
  select array(
             select k.at from looked l cross join lateral (
               select v.ctid as at from rowbell.events v
                where v.ctid = l.at and v.fanned_out_at < before for update skip locked) k
              where l.fanned_out_at < before
                and (select w.event_seq from rowbell.jobs_waiting w
                      where w.event_seq between l.seq and l.seq order by w.event_seq limit 1) is null
                and not exists (select from unnest(l.fanout) as f(id)
                                 cross join lateral (select from rowbell.jobs j
                                                      where j.subscription_id = f.id and j.event_seq = l.seq
                                                      limit 1) j)),
         case when count(*) = most and max(l.occurred_at) < before then max(l.seq) end,
         case when count(*) = most then max(l.seq) else 9223372036854775807 end
    into expired, last_seq, highest from looked l;
  perform rowbell.rewind_note_pruning(expired);
  perform rowbell.prune_orphan_steps() where after_seq = 0;
  pruned := rowbell.prune_rows('events', rowbell.prune_steps(expired));
  perform rowbell.prune_event_parts(after_seq, highest, 10::bigint * most);
  return next;
end $$;

-- INTERNAL for dispatcher.
-- One step of the housekeeper through the events that have expired since its last step. It passes each event once, and
-- leaves those that must stay to prune_kept_events. wait_ms: the time until the next step; NULL if none is needed.
create or replace function rowbell.prune_expired_events(
  older_ms bigint, most int default 1000, out pruned bigint, out wait_ms int)
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  reached bigint;
begin
  select * into pruned, reached
    from rowbell.prune_events(older_ms, coalesce((select p.passed_seq from rowbell.pruning p), 0), most);
  if reached is not null then
    insert into rowbell.pruning (passed_seq) values (reached) on conflict (only_row) do update set passed_seq = reached;
    wait_ms := 0;
  end if;
end $$;

-- INTERNAL for dispatcher.
-- One step of a round through the events that prune_expired_events has left. It asks for a millisecond of rest for each
-- event that stays. So kept events are read at 1,000 a second, and those that have become free go at full speed.
create or replace function rowbell.prune_kept_events(
  older_ms bigint, most int default 1000, out pruned bigint, out wait_ms int)
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  place   constant rowbell.pruning := (select p from rowbell.pruning p);
  reached bigint;
begin
  pruned := 0;
  if place.passed_seq is null then
    return;
  end if;
  select * into pruned, reached from rowbell.prune_events(older_ms, place.revisited_seq, most);
  if reached < place.passed_seq then
    wait_ms := most - pruned;
  else
    reached := 0;
  end if;
  update rowbell.pruning p set revisited_seq = reached where p.revisited_seq <> reached;
end $$;

-- INTERNAL for dispatcher, operator.
-- Deletes at most `most` rows of attempts that are past their retention, and returns the number of attempts. It uses
-- the BRIN index attempts_time. A BRIN range keeps its old times when its pages are reused, so this may read the
-- whole table. It is for `rowbell prune`; the housekeeper calls prune_attempts_after.
create or replace function rowbell.prune_attempts(older_ms bigint, most int default 5000) returns bigint
language sql security definer set search_path = pg_catalog, pg_temp set enable_bitmapscan = on set enable_seqscan = off
begin atomic
  with gone as (
    delete from rowbell.attempts_stored a
     where a.ctid = any (array(select o.ctid from rowbell.attempts_stored o
                                where o.started_at < now() - older_ms * interval '1 millisecond' limit most))
    returning coalesce(cardinality(a.batch_offsets), 1) as attempts)
  select coalesce(sum(g.attempts), 0) from gone g;
end;

-- INTERNAL for dispatcher.
-- Examines at most `most` rows of attempts after after_seq (0 at first), and deletes the rows that are past their
-- retention. Returns the number of deleted attempts and the seq to continue after (NULL at the end). It uses the index
-- attempts_event.
--
-- Attempts expire roughly in the order of their events, so a step that deletes nothing is usually the last. But it may
-- have found only late attempts of old events (a requeue). So it probes ahead at doubling distances, and continues
-- before the first expired attempt that it finds. An expired attempt between two probes stays until attempts near it
-- expire.
create or replace function rowbell.prune_attempts_after(older_ms bigint, after_seq bigint, most int default 2000)
returns table (pruned bigint, last_seq bigint)
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off as $$
declare
  before constant timestamptz := now() - older_ms * interval '1 millisecond';
  expired tid[];
begin
  with looked as materialized (
    select a.ctid as at, a.event_seq, a.started_at from rowbell.attempts_stored a
     where a.event_seq > after_seq order by a.event_seq limit most)
  select array_agg(l.at) filter (where l.started_at < before), case when count(*) = most then max(l.event_seq) end
    into expired, last_seq from looked l;
  pruned := rowbell.prune_rows('attempts_stored', expired, 'coalesce(cardinality(batch_offsets), 1)');

  if pruned > 0 then
    last_seq := last_seq - 1;   -- the last event may have more attempts
  elsif last_seq is not null then
    select last_seq + min(d.distance) / 2 into last_seq
      from (select 1::bigint << n as distance from generate_series(0, 40) n) d
     where (select a.started_at from rowbell.attempts_stored a
             where a.event_seq >= last_seq + d.distance order by a.event_seq limit 1) < before;
  end if;
  return next;
end $$;

-- INTERNAL for dispatcher, operator.
-- Deletes at most `most` expired entries of each stream's log, and returns their number. Keeps the entries from the
-- newest milestone on (common/rules/stream.h) and one before it, so every client can be told a position (G5, G7).
create or replace function rowbell.prune_stream_log(older_ms bigint, most int default 5000) returns bigint
language sql security definer set search_path = pg_catalog, pg_temp
begin atomic
  with gone as (
    delete from rowbell.stream_log g
     where g.ctid = any (array(
             select o.at
               from rowbell.streams t
              cross join lateral (
                select max(n.position) as position from rowbell.stream_log n where n.stream_id = t.id) newest
              cross join lateral (
                select max(k.position) as position from rowbell.stream_log k
                 where k.stream_id = t.id
                   and k.position <= newest.position - newest.position % :STREAM_MILESTONE_US) kept
              cross join lateral (
                select l.ctid as at, l.appended_at from rowbell.stream_log l
                 where l.stream_id = t.id and l.position < kept.position order by l.position limit most) o
              where o.appended_at < now() - older_ms * interval '1 millisecond'))
    returning 1)
  select count(*) from gone;
end;

-- INTERNAL for dispatcher.
-- Deletes at most `most` ready and `most` waiting jobs of removed subscriptions, and returns their number. A removal
-- leaves running jobs and most of a large backlog, and a relay with an older snapshot can create more. It first
-- removes the builders that are no longer needed. The copies of a removed tracker count as its jobs.
create or replace function rowbell.prune_orphans(most int default 1000) returns bigint
language sql security definer set search_path = pg_catalog, pg_temp
begin atomic
  select rowbell.ended_types_prune();
  -- Dispatchers read a removal within a second, and compare all subscriptions in a new session.
  with forgotten as (
    delete from rowbell.subscription_writes w where w.removed_at < now() - interval '1 day' returning w.subscription_id)
  delete from rowbell.expiries x where x.subscription_id = any (array(select f.subscription_id from forgotten f));
  with recursive ids as (
    (select j.subscription_id as id from rowbell.jobs j order by j.subscription_id limit 1)
    union all
    select (select j.subscription_id from rowbell.jobs j
             where j.subscription_id > i.id order by j.subscription_id limit 1)
      from ids i where i.id is not null),
  waiting_ids as (
    (select j.subscription_id as id from rowbell.jobs_waiting j order by j.subscription_id limit 1)
    union all
    select (select j.subscription_id from rowbell.jobs_waiting j
             where j.subscription_id > i.id order by j.subscription_id limit 1)
      from waiting_ids i where i.id is not null),
  removed as materialized (
    select i.id from (select id from ids union select id from waiting_ids) i
     where i.id is not null and (select true from rowbell.subscriptions s where s.id = i.id) is null),
  ready as (
    delete from rowbell.jobs j
     where j.ctid = any (array(
             select o.at from removed i cross join lateral (
               select k.ctid as at from rowbell.jobs k
                where k.subscription_id = i.id limit most for update skip locked) o
              limit most))
    returning 1),
  waiting as (
    delete from rowbell.jobs_waiting j
     where j.ctid = any (array(
             select o.at from removed i cross join lateral (
               select k.ctid as at from rowbell.jobs_waiting k
                where k.subscription_id = i.id limit most for update skip locked) o
              limit most))
    returning 1)
  select (select count(*) from ready) + (select count(*) from waiting) + rowbell.trackers_tend(most);
end;
