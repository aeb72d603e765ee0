-- Notices a failover or a restore, and tells the operator whether receivers may have events of lost commits.
--
-- The new primary cannot know what it has missed. But each event passes a relay, which remembers how far the WAL had
-- come. So follow_database records the failover, each relay calls failover_report, and failover_announce concludes.

-- A failover or restore can lose commits that receivers already have, with versions above those of future events. So
-- this raises the event sequence and queues rebuilds of the external indexes, whose number it returns. rowbell.search
-- has lost the same commits as the tables.
create or replace function rowbell.outrun_lost_commits() returns bigint
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.raise_seq();
  return (select count(*) from rowbell.subscriptions s cross join lateral rowbell.queue_walks(s)
           where s.kind = 'index' and s.settings ->> 'target' <> 'postgres');
end $$;

-- INTERNAL for dispatcher.
-- Calls outrun_lost_commits if the timeline or system identifier has changed, and returns the number of rebuilds. All
-- of it is one transaction, so it may be called or killed at any time. It also follows the new OIDs of restored tables,
-- and mends the sequences of lastval(). `settled` is that of rowbell.published_follow_changed.
create or replace function rowbell.follow_database(inout settled bigint[], out rebuilds bigint)
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  former rowbell.installation;
begin
  perform rowbell.quiet_writes_alert();
  settled := rowbell.published_follow_changed(settled);
  -- Only migrate makes a sequence unlogged again: after an update of PostgreSQL, a standby may still be older.
  perform rowbell.lastval_mend(h.holder, h.damaged)
     from (select * from rowbell.lastval_holders() where damaged or exposed order by damaged desc, random() limit 1) h;
  select * into former from rowbell.installation;
  update rowbell.installation i
     set timeline = h.timeline, system_identifier = h.system_identifier
    from (select rowbell.timeline() as timeline, c.system_identifier
            from pg_control_system() c) h
   where (i.timeline, i.system_identifier) is distinct from (h.timeline, h.system_identifier);
  if not found then
    rebuilds := 0;
    return;
  end if;
  rebuilds := rowbell.outrun_lost_commits();
  -- Inserts are counted by each server for itself, and a former primary may return with its old count.
  update rowbell.growth g
     set sampled_at = now(), inserted = pg_stat_get_tuples_inserted(to_regclass('rowbell.' || g.name));
  -- Another cluster means pg_upgrade or a dump, which nobody needs to be told of.
  if former.system_identifier = (pg_control_system()).system_identifier then
    delete from rowbell.failovers f where f.noticed_at < now() - interval '90 days';
    delete from rowbell.failover_reports r where r.former_timeline <> former.timeline;
    insert into rowbell.failovers (former_timeline, since)
    values (former.timeline, coalesce((rowbell.wal_replayed()).committed_at,
                                      (select max(h.sampled_at) from rowbell.history h)));
  end if;
end $$;

-- Returns how many timelines have begun since this one, or NULL if the server does not number them.
create or replace function rowbell.timelines_since(former text) returns bigint
language sql volatile
return (select ('x' || present)::bit(32)::bigint - ('x' || former)::bit(32)::bigint
          from rowbell.timeline() as present where former || present ~ '^[0-9A-F]{16}$');

-- INTERNAL for relay.
-- Returns the present timeline. If the relay knew another, this stores whether the events that it fanned out there have
-- survived. Their commits lie before `lsn`, and `seq` is one of the last; it is 0 if there were none.
create or replace function rowbell.failover_report(relay_id bigint, timeline text, lsn pg_lsn, seq bigint) returns text
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  present  constant text := rowbell.timeline();
  replayed pg_lsn;
  kept_seq bigint;
begin
  if timeline is null or timeline = present then
    return present;
  end if;
  -- Only the next timeline began where this server's replay ended.
  replayed := case when rowbell.timelines_since(timeline) = 1 then (rowbell.wal_replayed()).lsn end;
  -- The last event up to `seq`. After a crash of this server, its replay ends later, and only a missing event tells.
  kept_seq := (select e.seq from rowbell.events e where e.seq <= failover_report.seq order by e.seq desc limit 1);
  perform set_config('synchronous_commit', 'off', true);   -- a new primary may have no standby yet
  insert into rowbell.failover_reports
  values (timeline, relay_id,
          case when seq = 0 or replayed >= lsn and coalesce(kept_seq, seq) = seq then 'none'
               when replayed < lsn and kept_seq is distinct from seq then 'certain'
               else 'possible' end)
      on conflict do nothing;
  return present;
end $$;

-- INTERNAL for dispatcher.
-- Concludes a failover, once its relays have reported or after 30 s, and returns it. Nothing was lost only if every
-- relay of that time says so: one may have vanished with the old primary. Otherwise this raises an alert. A relay that
-- both started and vanished within the lost time has left no heartbeat, so it is not counted.
create or replace function rowbell.failover_announce() returns table (loss text, since timestamptz)
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  failover rowbell.failovers;
  earliest timestamptz;   -- the former timeline ended between these two
  latest   timestamptz;
  reports  text[];
  awaited  boolean;
begin
  select * into failover from rowbell.failovers f where f.loss is null order by f.noticed_at limit 1 for update;
  if not found then
    return;
  end if;
  latest := coalesce((rowbell.wal_replayed()).committed_at, failover.noticed_at);
  earliest := least(failover.since, latest);
  reports := array(select r.loss from rowbell.failover_reports r where r.former_timeline = failover.former_timeline);
  awaited := exists (select from rowbell.heartbeats h
                      where h.program = 'rowbell-relay'
                        and h.started_at <= latest and h.seen_at > earliest - interval '1 minute'
                        and not exists (select from rowbell.failover_reports r
                                         where r.former_timeline = failover.former_timeline and r.relay_id = h.id));
  if awaited and abs(extract(epoch from now() - failover.noticed_at)) < 30 then
    return;
  end if;
  since := failover.since;
  loss := case when 'certain' = any (reports) then 'certain'
               when awaited or reports = '{}' or 'possible' = any (reports) then 'possible'
               when earliest < now() - interval '9 minutes' then 'possible'   -- heartbeats are kept for ten
               when rowbell.timelines_since(failover.former_timeline) > 1 then 'possible'   -- it missed a failover
               else 'none' end;
  update rowbell.failovers f set loss = failover_announce.loss where f.noticed_at = failover.noticed_at;
  if loss <> 'none' then
    perform rowbell.alert('rowbell.failover', 'database', jsonb_build_object('loss', loss, 'since', since));
  end if;
  return next;
end $$;

-- INTERNAL for dispatcher.
-- Returns when the latest concluded failover with each kind of loss was noticed, for the metrics.
create or replace function rowbell.failovers_latest() returns table (loss text, noticed_at timestamptz)
language sql stable security definer set search_path = pg_catalog, pg_temp
begin atomic
  select f.loss, max(f.noticed_at) from rowbell.failovers f where f.loss is not null group by f.loss;
end;
