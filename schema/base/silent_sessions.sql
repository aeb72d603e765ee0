-- A session keeps its locks if its process vanishes in the middle of a batch. None of PostgreSQL's timeouts runs while
-- it waits for the rest, and a TCP proxy answers its keepalives. So the other processes end it (heartbeat.h).

-- INTERNAL for relay, dispatcher, gateway.
-- The sessions of relays and dispatchers. A URL can replace application_name, so locks and heartbeats show them too.
--   is_named      by application_name
--   never_idle    its process sends keepalives
--   began_before  a session that began later has only inherited the pid of a heartbeat
create or replace function rowbell.program_sessions()
returns table (pid int, is_named boolean, never_idle boolean, began_before timestamptz)
language plpgsql stable security definer set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_column
begin
  return query
    select a.pid, bool_or(s.is_named), bool_or(s.never_idle), max(s.began_before)
      from (select n.pid, true, false, 'infinity'::timestamptz from pg_stat_activity n
             where n.application_name ~ '^rowbell-(relay|dispatcher)($|[- ])'
            union all
            select l.pid, false, l.classid in (:LOCK_LEASE_OWNER, :LOCK_HOUSEKEEPER), 'infinity' from pg_locks l
             where l.locktype = 'advisory' and l.objsubid = 2 and l.granted
               and l.classid in (:LOCK_LEASE_OWNER, :LOCK_HOUSEKEEPER, :LOCK_DUTY, :LOCK_STREAM_APPEND)
            union all
            select h.backend_pid, false, false, h.seen_at from rowbell.heartbeats h
             where h.program <> 'rowbell-gateway') s (pid, is_named, never_idle, began_before)
      join pg_stat_activity a on a.pid = s.pid
     where a.datname = current_database() and has_table_privilege(a.usesysid, 'rowbell.jobs', 'insert')
     group by a.pid;
end $$;

-- INTERNAL for relay, dispatcher, gateway.
-- Returns the sessions of processes for cli/migrate/sql/end_outdated_sessions.sql. One that began before `began_before`
-- has not seen the migration that refuses its process. if_idle: only its name shows it, and a pooler may lend it to the
-- application when its transaction ends.
create or replace function rowbell.outdated_sessions()
returns table (pid int, began_before timestamptz, if_idle boolean)
language plpgsql stable security definer set search_path = pg_catalog, pg_temp as $$
begin
  return query
    select s.pid, least(s.began_before, m.applied_at), s.if_idle
      from (select h.backend_pid, h.seen_at, false from rowbell.heartbeats h
            union all
            select p.pid, p.began_before, false from rowbell.program_sessions() p where p.never_idle
            union all
            select a.pid, 'infinity', true from pg_stat_activity a
             where a.application_name ~ '^rowbell-(relay|dispatcher|gateway)($|[- ])') s (pid, began_before, if_idle)
      join rowbell.migrations m on m.version = (select v.compatible_from from rowbell.schema_version() v)
     where m.applied_at <= now();   -- else the clock has gone back, and every session would count
end $$;

-- INTERNAL for relay, dispatcher, gateway.
-- Ends those of them that have the caller's login and have waited for their process for `silence`, and returns their
-- pids. A statement that is slow, or waits for a lock or a standby, does not wait for its process.
-- idle_too: also those that should never be idle. idle_session_timeout ends them, but we cannot set it behind a pooler.
create or replace function rowbell.end_silent_sessions(silence interval, idle_too boolean) returns setof int
language plpgsql volatile set search_path = pg_catalog, pg_temp as $$
declare
  silent int[];
begin
  -- The login of the migration may have lacked the right to end these.
\ir ../../cli/migrate/sql/end_outdated_sessions.sql
  ;
  -- The server knows when a statement began, but not when it ended. So a session must be waiting at two looks.
  for look in 1 .. 2 loop
    perform pg_sleep(0.25), pg_stat_clear_snapshot() where look = 2;
    silent := array(
      select a.pid from pg_stat_activity a
       where a.datname = current_database() and a.usename = session_user and (look = 1 or a.pid = any (silent))
         and a.wait_event in ('ClientRead', 'ClientWrite') and a.state_change < now() - silence
         and (a.state <> 'idle' or idle_too));
    exit when silent = '{}';
    silent := array(
      select a.pid from rowbell.program_sessions() s join pg_stat_activity a on a.pid = s.pid
       where a.pid = any (silent) and a.backend_start < s.began_before
         and case when a.state = 'idle' then s.never_idle
                  -- A long answer can be on its way to another session. Those of a lane have a deadline of 10 s.
                  when a.wait_event = 'ClientWrite' then s.never_idle
                  -- A person can hold one of our locks in an open transaction, but not in a half of a batch.
                  else s.is_named or a.state = 'active' end);
    exit when silent = '{}';
  end loop;
  return query select s from unnest(silent) s where pg_terminate_backend(s);
end $$;
