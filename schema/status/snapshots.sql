-- Finds the transactions that keep vacuum from removing delivered work.
-- PostgreSQL shows xact_start only to a session's own role, but backend_xid and backend_xmin to everyone. Each event has a transaction ID
-- and a time, so the outbox can date those IDs.

-- The time of an early event whose transaction is not older than `horizon`, or NULL. A binary search over seq. Transaction IDs are only
-- roughly in that order, so the result can be late, but it is never before the ID was assigned.
create or replace function rowbell.first_event_since(horizon xid) returns timestamptz
language plpgsql stable strict set search_path = pg_catalog, pg_temp set enable_seqscan = off set enable_bitmapscan = off as $$
declare
  low    bigint := 0;
  high   bigint := (select e.seq from rowbell.events e order by e.seq desc limit 1);
  middle bigint;
  probe  record;
  since  timestamptz;
begin
  while low <= high loop
    middle := low + (high - low) / 2;
    select e.seq, e.xact, e.occurred_at into probe from rowbell.events e where e.seq >= middle order by e.seq limit 1;
    if age(probe.xact::xid) between 1 and age(horizon) then
      since := probe.occurred_at;
      high := middle - 1;
    else
      low := probe.seq + 1;
    end if;
  end loop;
  return since;
end $$;

-- INTERNAL for dispatcher.
-- The five sessions of this database with the oldest transaction or snapshot. since: open at least since then; NULL if unknown.
create or replace function rowbell.old_snapshots() returns table (pid int, holder name, application text, since timestamptz)
language plpgsql stable security definer set search_path = pg_catalog, pg_temp as $$
begin
  return query
  with writers as materialized (
    select a.backend_xid as xid from pg_stat_activity a union all select p.transaction from pg_prepared_xacts p
  )
  select o.pid, o.usename, o.application_name, coalesce(o.xact_start, rowbell.first_event_since(o.horizon))
    from (select a.pid, a.usename, a.application_name, a.xact_start, h.horizon
            from pg_stat_activity a
           -- Every new snapshot has the oldest open writer as its xmin. That is the writer's problem.
           cross join lateral (
             select case when exists (select from writers w where w.xid = a.backend_xmin) then a.backend_xid
                         else coalesce(a.backend_xmin, a.backend_xid) end as horizon) h
           where a.datname = current_database() and a.usename is not null and a.pid <> pg_backend_pid() and h.horizon is not null
             and a.pid not in (select v.pid from pg_stat_progress_vacuum v)
           order by age(h.horizon) desc
           limit 5) o;
end $$;

-- INTERNAL for dispatcher.
-- The replication slots of this server that have no consumer, and the WAL that each keeps on the disk.
create or replace function rowbell.inactive_slots() returns table (slot name, wal_bytes numeric)
language sql stable set search_path = pg_catalog, pg_temp
begin atomic
  select s.slot_name, rowbell.wal_position() - s.restart_lsn
    from pg_replication_slots s
   where not s.active and s.restart_lsn is not null;
end;
