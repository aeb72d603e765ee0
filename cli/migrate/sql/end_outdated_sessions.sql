-- Ends the sessions of the processes that a migration has refused, where this login may. They hold locks that the new
-- processes need, and they read the schema's version when they connect again.
-- No row. Locks: none.
do $outdated$
declare
  former_role constant text := current_setting('role');
  outdated    constant jsonb := (select jsonb_agg(o) from rowbell.outdated_sessions() o);
  session     int;
begin
  perform set_config('role', 'none', true);   -- the login may see and end more sessions than the schema's owner
  for session in
      select a.pid from pg_stat_activity a
        join jsonb_to_recordset(outdated) as o (pid int, began_before timestamptz, if_idle boolean) using (pid)
       where a.datname = current_database() and a.backend_start < o.began_before and (a.state = 'idle' or not o.if_idle)
       group by a.pid order by a.pid = pg_backend_pid() loop
    begin
      perform pg_terminate_backend(session);
    exception when insufficient_privilege then
      null;
    end;
  end loop;
  perform set_config('role', former_role, true);
end $outdated$
