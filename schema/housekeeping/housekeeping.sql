-- Retention and other periodic work.

-- Records the result of a chore's step; error is NULL after a success. Returns the Unix time at which the chore began to fail, or NULL.
create or replace function rowbell.housekeeping_result(chore text, error text) returns double precision
language sql security definer set search_path = pg_catalog, pg_temp
begin atomic
  delete from rowbell.housekeeping h where h.chore = housekeeping_result.chore and housekeeping_result.error is null;
  insert into rowbell.housekeeping as h (chore, failing_since, failed_at, failures, error)
  select left(housekeeping_result.chore, 100), now(), now(), 1, left(housekeeping_result.error, 1000)
   where housekeeping_result.error is not null
  on conflict on constraint housekeeping_pkey
  do update set failed_at = excluded.failed_at, failures = h.failures + 1, error = excluded.error
  returning extract(epoch from h.failing_since)::double precision;
end;

-- Deletes fanned-out events that are past their retention. Examines at most `most` events after after_seq (0 at first). Keeps events
-- that are not fanned out (including poisoned ones), that a job refers to, or that are locked. Cancelled jobs expire with their event
-- and are deleted first. Returns the number deleted and the last seq examined (NULL if the remaining events are too young).
create or replace function rowbell.prune_events(older_ms bigint, after_seq bigint default 0, most int default 1000)
returns table (pruned bigint, last_seq bigint)
language plpgsql security definer set search_path = pg_catalog, pg_temp set enable_sort = off set jit = off as $$
#variable_conflict use_variable
declare
  before constant timestamptz := now() - older_ms * interval '1 millisecond';
begin
  -- Written so that each step can only be an index probe for one event, whatever the statistics say (docs/decisions/0006).
  delete from rowbell.jobs_waiting w
   where w.ctid = any (array(
           select k.at
             from (select e.seq, e.fanned_out_at from rowbell.events e where e.seq > after_seq order by e.seq limit most) l
            cross join lateral (
              select j.ctid as at, j.state from rowbell.jobs_waiting j
               where j.event_seq >= l.seq and j.event_seq <= l.seq and j.state || '' = 'cancelled' order by j.event_seq offset 0
                 for update skip locked) k
            where l.fanned_out_at < before and k.state = 'cancelled'))
     and w.state || '' = 'cancelled';
  with looked as materialized (
    select e.ctid as at, e.seq, e.occurred_at, e.fanned_out_at, e.fanout
      from rowbell.events e where e.seq > after_seq order by e.seq limit most),
  gone as (
    delete from rowbell.events e
     where e.ctid = any (array(
             select k.at from looked l cross join lateral (
               select v.ctid as at from rowbell.events v where v.ctid = l.at for update skip locked) k
              where l.fanned_out_at < before
                and (select w.event_seq from rowbell.jobs_waiting w where w.event_seq between l.seq and l.seq order by w.event_seq limit 1) is null
                and not exists (select from unnest(l.fanout) as f(id)
                                 cross join lateral (select from rowbell.jobs j
                                                      where j.subscription_id = f.id and j.event_seq = l.seq limit 1) j)))
       and e.fanned_out_at < before
    returning 1)
  select (select count(*) from gone),
         case when count(*) = most and max(l.occurred_at) < before then max(l.seq) end
    into pruned, last_seq from looked l;
  return next;
end $$;

-- Deletes at most `most` attempts that are past their retention, and returns the number. No program depends on attempts. Index:
-- attempts_started (BRIN). A BRIN range keeps its old minimum when its pages are reused, so this may read the whole table. It is
-- for `rowbell prune`; the housekeeper calls prune_attempts_after.
create or replace function rowbell.prune_attempts(older_ms bigint, most int default 5000) returns bigint
language sql security definer set search_path = pg_catalog, pg_temp set enable_bitmapscan = on set enable_seqscan = off
begin atomic
  with gone as (
    delete from rowbell.attempts a
     where a.ctid = any (array(select o.ctid from rowbell.attempts o
                                where o.started_at < now() - older_ms * interval '1 millisecond' limit most))
    returning 1)
  select count(*) from gone;
end;

-- Examines at most `most` attempts of the events after after_seq (0 at first), and deletes those that are past their retention. Returns
-- their number and the seq to continue after (NULL at the end). Index: attempts_event.
--
-- Attempts expire roughly in the order of their events, so a step that deletes nothing is usually the last. But it may have found only
-- late attempts of old events (a requeue). So it probes ahead at doubling distances, and continues before the first expired attempt
-- that it finds. An expired attempt between two probes stays until attempts near it expire.
create or replace function rowbell.prune_attempts_after(older_ms bigint, after_seq bigint, most int default 2000)
returns table (pruned bigint, last_seq bigint)
language plpgsql security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set enable_bitmapscan = off as $$
declare
  before constant timestamptz := now() - older_ms * interval '1 millisecond';
begin
  with looked as materialized (
    select a.ctid as at, a.event_seq, a.started_at from rowbell.attempts a where a.event_seq > after_seq order by a.event_seq limit most),
  gone as (
    delete from rowbell.attempts a where a.ctid = any (array(select l.at from looked l where l.started_at < before)) returning 1)
  select (select count(*) from gone), case when count(*) = most then max(l.event_seq) end into pruned, last_seq from looked l;

  if pruned > 0 then
    last_seq := last_seq - 1;   -- the last event may have more attempts
  elsif last_seq is not null then
    select last_seq + min(d.distance) / 2 into last_seq
      from (select 1::bigint << n as distance from generate_series(0, 40) n) d
     where (select a.started_at from rowbell.attempts a where a.event_seq >= last_seq + d.distance order by a.event_seq limit 1) < before;
  end if;
  return next;
end $$;

-- Deletes at most `most` expired entries of each stream's log, and returns the number. Keeps the newest entry: the log is never empty
-- (G5).
create or replace function rowbell.prune_stream_log(older_ms bigint, most int default 5000) returns bigint
language sql security definer set search_path = pg_catalog, pg_temp
begin atomic
  with gone as (
    delete from rowbell.stream_log g
     where g.ctid = any (array(
             select o.at
               from rowbell.streams t
              cross join lateral (select max(n.position) as position from rowbell.stream_log n where n.stream_id = t.id) newest
              cross join lateral (
                select l.ctid as at, l.appended_at from rowbell.stream_log l
                 where l.stream_id = t.id and l.position < newest.position order by l.position limit most) o
              where o.appended_at < now() - older_ms * interval '1 millisecond'))
    returning 1)
  select count(*) from gone;
end;

-- Deletes at most `most` ready and `most` waiting jobs of removed subscriptions, and returns their number. A removal leaves running
-- jobs and most of a large backlog, and a relay with an older snapshot can create more.
create or replace function rowbell.prune_orphans(most int default 1000) returns bigint
language sql security definer set search_path = pg_catalog, pg_temp
begin atomic
  with recursive ids as (
    (select j.subscription_id as id from rowbell.jobs j order by j.subscription_id limit 1)
    union all
    select (select j.subscription_id from rowbell.jobs j where j.subscription_id > i.id order by j.subscription_id limit 1)
      from ids i where i.id is not null),
  waiting_ids as (
    (select j.subscription_id as id from rowbell.jobs_waiting j order by j.subscription_id limit 1)
    union all
    select (select j.subscription_id from rowbell.jobs_waiting j where j.subscription_id > i.id order by j.subscription_id limit 1)
      from waiting_ids i where i.id is not null),
  removed as materialized (
    select i.id from (select id from ids union select id from waiting_ids) i
     where i.id is not null and (select true from rowbell.subscriptions s where s.id = i.id) is null),
  ready as (
    delete from rowbell.jobs j
     where j.ctid = any (array(
             select o.at from removed i cross join lateral (
               select k.ctid as at from rowbell.jobs k where k.subscription_id = i.id limit most for update skip locked) o
              limit most))
    returning 1),
  waiting as (
    delete from rowbell.jobs_waiting j
     where j.ctid = any (array(
             select o.at from removed i cross join lateral (
               select k.ctid as at from rowbell.jobs_waiting k where k.subscription_id = i.id limit most for update skip locked) o
              limit most))
    returning 1)
  select (select count(*) from ready) + (select count(*) from waiting);
end;

-- Deletes entries of events_set_aside whose event was deleted by hand or fanned out by a relay older than version 6. They would block
-- their subject forever. Examines at most `most` entries after after_seq. Returns the number deleted and the last seq examined (NULL
-- at the end).
create or replace function rowbell.prune_set_aside(after_seq bigint default 0, most int default 1000)
returns table (pruned bigint, last_seq bigint)
language sql security definer set search_path = pg_catalog, pg_temp set enable_sort = off
begin atomic
  with looked as materialized (
    select a.ctid as at, a.event_seq from rowbell.events_set_aside a where a.event_seq > after_seq order by a.event_seq limit most),
  gone as (
    delete from rowbell.events_set_aside a
     where a.ctid = any (array(
             select l.at from looked l
              where (select e.fanned_out_at is null from rowbell.events e where e.seq = l.event_seq limit 1) is not true))
    returning 1)
  select (select count(*) from gone), case when count(*) = most then max(l.event_seq) end from looked l;
end;

-- Repairs events_set_aside. Relays older than schema version 6 set events aside and poison them without updating that table, so newer
-- relays would never retry them. Examines at most `most` events after after_seq (0 at first), and stops below the events that wait for
-- their first pass, so a scan sees each event once. The next housekeeper finds events that commit late. A month after the migration, no
-- such relay is assumed to be left. Returns the number of repaired entries and the last seq examined (NULL if there were fewer than
-- `most`; the next call should then begin at the same seq).
create or replace function rowbell.list_set_aside(after_seq bigint default 0, most int default 5000)
returns table (listed bigint, last_seq bigint)
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_variable
declare
  corrected bigint;
begin
  -- A new installation applies all migrations at one time, and has had no such relay.
  if not exists (select from rowbell.migrations m
                  where m.version = 6 and m.applied_at > now() - interval '30 days'
                    and m.applied_at > (select f.applied_at from rowbell.migrations f where f.version = 1)) then
    return query select 0::bigint, null::bigint;
    return;
  end if;
  update rowbell.events_set_aside a set retry_at = null
   where a.ctid = any (array(select o.ctid from rowbell.events_set_aside o
                              where o.retry_at < now() - interval '1 minute' order by o.retry_at limit 1000))
     and (select e.poisoned_at is not null from rowbell.events e where e.seq = a.event_seq limit 1);
  get diagnostics corrected = row_count;
  with looked as materialized (
    select e.seq, e.subject, e.fanned_out_at, e.retry_at, e.poisoned_at
      from rowbell.events e
     where e.seq > after_seq
       and e.seq < coalesce((select c.seq from rowbell.events c
                              where c.seq > after_seq and c.fanned_out_at is null and c.poisoned_at is null and c.retry_at is null
                              order by c.seq limit 1), 9223372036854775807)
     order by e.seq limit most),
  added as (
    insert into rowbell.events_set_aside (event_seq, subject, retry_at)
    select l.seq, l.subject, case when l.poisoned_at is null then l.retry_at end
      from looked l where l.fanned_out_at is null and l.retry_at is not null
    on conflict (event_seq) do nothing
    returning 1)
  select corrected + (select count(*) from added), case when count(*) = most then max(l.seq) end
    into listed, last_seq from looked l;
  return next;
end $$;

-- Disables webhooks that have only failed for older_ms, holds their jobs and raises an alert. Returns their number. The period starts
-- again when a webhook is resumed.
create or replace function rowbell.disable_failing(older_ms bigint) returns bigint
language sql security definer set search_path = pg_catalog, pg_temp
begin atomic
  with gone as (
    update rowbell.subscriptions s set state = 'disabled'
      from rowbell.subscription_state h
     where h.subscription_id = s.id and s.kind = 'webhook' and s.state = 'active'
       and h.failing_since < now() - older_ms * interval '1 millisecond'
       and s.id = any (array(   -- skips locked subscriptions
             select k.id from rowbell.subscriptions k join rowbell.subscription_state f on f.subscription_id = k.id
              where k.kind = 'webhook' and k.state = 'active' and f.failing_since < now() - older_ms * interval '1 millisecond'
                for update of k skip locked))
    returning s.name, h.failing_since, h.last_error),
  alerted as (
    select rowbell.alert('rowbell.subscription.disabled', 'subscription/' || g.name,
                         jsonb_build_object('subscription', g.name, 'reason', 'no success since ' || g.failing_since,
                                            'error', g.last_error))::text as done
      from gone g)
  select count(a.done) from alerted a;
end;

-- Raises an alert if events wait too long for a relay, or ready jobs for a dispatcher. There is at most one alert
-- per hour and cause. Returns the number of alerts.
create or replace function rowbell.alert_backlog(events_ms bigint default 60000, jobs_ms bigint default 600000) returns bigint
language sql security definer set search_path = pg_catalog, pg_temp
begin atomic
  delete from rowbell.backlog_alerts a where a.alerted_at < now() - interval '1 hour';
  with recursive ids as (
    (select j.subscription_id as id from rowbell.jobs j order by j.subscription_id limit 1)
    union all
    select (select j.subscription_id from rowbell.jobs j where j.subscription_id > i.id order by j.subscription_id limit 1)
      from ids i where i.id is not null),
  late as (
    select 'events' as subject, extract(epoch from now() - e.occurred_at)::int as seconds
      from (select v.occurred_at from rowbell.events v
             where v.fanned_out_at is null and v.poisoned_at is null and v.retry_at is null order by v.seq limit 1) e
     where e.occurred_at < now() - events_ms * interval '1 millisecond'
    union all
    select 'subscription/' || s.name, extract(epoch from now() - o.occurred_at)::int
      from ids i
     cross join lateral (select k.id, k.name from rowbell.subscriptions k where k.id = i.id and k.state = 'active' limit 1) s
      left join lateral (select t.failing_since from rowbell.subscription_state t where t.subscription_id = s.id limit 1) h on true
     cross join lateral (
       select (select e.occurred_at from rowbell.events e where e.seq = j.event_seq limit 1) as occurred_at
         from rowbell.jobs j where j.subscription_id = s.id order by j.event_seq limit 1) o
     where o.occurred_at < now() - jobs_ms * interval '1 millisecond' and h.failing_since is null),
  noted as (
    insert into rowbell.backlog_alerts (subject) select l.subject from late l on conflict do nothing returning subject),
  alerted as (
    select rowbell.alert('rowbell.backlog', l.subject, jsonb_build_object('what', l.subject, 'oldest_seconds', l.seconds))::text as done
      from late l
     where (select jsonb_object_agg(n.subject, true) from noted n) ? l.subject)   -- a join may go over all pairs
  select count(a.done) from alerted a;
end;
