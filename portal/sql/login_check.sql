-- Tells whether this login can serve the portal, and whether it can do more than that.
-- Parameters: none.
-- Rows: one, with the login's name, whether it may call the portal's function, and one right that it must not have,
-- such as 'can read rowbell.events as a member of rowbell_relay', or NULL.
-- Locks: none. It reads only the catalog, so it needs no right to the schema.
with home as (
  select n.oid, n.nspowner from pg_namespace n where n.nspname = 'rowbell'
), entrance as (
  select has_schema_privilege(home.oid, 'usage') and has_function_privilege(f.oid, 'execute') as callable
    from home join pg_proc f on f.pronamespace = home.oid and f.proname = 'portal_request'
), relations as materialized (
  -- Every role may use the view that is left out. It holds no data.
  select c.oid, c.relname from home join pg_class c on c.relnamespace = home.oid
   where c.relkind in ('r', 'p', 'v') and c.relname <> 'caller'
), excess as (
  -- MEMBER includes the roles whose rights the login gets only by SET ROLE.
  select r.rolname, x.rank, x.power
    from pg_roles r
   cross join lateral (
     select 1, 'is a superuser' where r.rolsuper
     union all
     select 2, 'owns the schema rowbell' from home where home.nspowner = r.oid
     union all
     select case when c.relname in ('events', 'subscriptions') then 3 else 4 end, 'can read rowbell.' || c.relname
       from relations c where has_any_column_privilege(r.oid, c.oid, 'select')
     union all
     select 5, 'can write rowbell.' || c.relname
       from relations c
      where has_any_column_privilege(r.oid, c.oid, 'insert, update')
         or has_table_privilege(r.oid, c.oid, 'delete, truncate, trigger')
     union all
     select 6, 'can call rowbell.' || f.proname
       from home join pg_proc f on f.pronamespace = home.oid
      where f.proname in ('add_webhook', 'add_worker', 'add_broker', 'add_index', 'portal_link', 'recorded_events')
        and has_function_privilege(r.oid, f.oid, 'execute')
     union all
     -- Before PostgreSQL 16, such a role can make itself a member of any role but a superuser.
     select 7, 'can create roles' where r.rolcreaterole
     union all
     select 8, 'can reach the server''s files'
      where r.rolreplication
         or r.rolname in ('pg_read_server_files', 'pg_write_server_files', 'pg_execute_server_program')
   ) x(rank, power)
   where pg_has_role(session_user, r.oid, 'member')
)
select quote_ident(session_user), exists (select from entrance where callable),
       (select e.power || coalesce(' as a member of ' || quote_ident(nullif(e.rolname, session_user)), '')
          from excess e order by e.rank, e.power, e.rolname <> session_user limit 1);
