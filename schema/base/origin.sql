-- Tells rows that were written in this database from those that a restore or logical replication has brought.

-- Returns the OID of this database. It cannot change during a session, so the planner may compute it.
create or replace function rowbell.database_oid() returns oid
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
begin
  return (select d.oid from pg_database d where d.datname = current_database());
end $$;

-- Returns environment.home for the row with this xmin. A restore gives the row another xmin, and a clone has another
-- OID. A standby, pg_upgrade and VACUUM FULL keep both.
create or replace function rowbell.home_of(version xid) returns text
language sql stable
return concat(rowbell.database_oid(), '/', version);

-- True if this database copies Rowbell's tables from another. Its events then arrive with the rows.
create or replace function rowbell.is_logical_copy() returns boolean
language sql stable
return exists (select from pg_subscription_rel r join pg_class c on c.oid = r.srrelid
                where c.relnamespace = 'rowbell'::regnamespace);

-- True if logical replication writes one of these tables, and brings no events with its rows. It fires no statement
-- triggers.
create or replace function rowbell.is_replicated(relations oid[]) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return exists (select from pg_subscription_rel r where r.srrelid = any (relations)) and not rowbell.is_logical_copy();
end $$;

-- True if a session may be restoring a dump. Of another role's session, only the program's name can be seen, so its
-- psql counts only if a restore has taken this database's home.
create or replace function rowbell.restore_may_run() returns boolean
language sql stable
return exists (select from pg_stat_activity a
                where a.datname = current_database() and a.pid <> pg_backend_pid()
                  and (a.application_name = 'pg_restore'
                       or a.application_name = 'psql'
                          and coalesce(a.backend_start < now() - interval '1 second'
                                       and (a.state <> 'idle' or a.state_change > now() - interval '5 seconds'),
                                       not exists (select from rowbell.environment e
                                                    where e.home is null or e.home = rowbell.home_of(e.xmin)))));
