-- Tells before the first event that dispatchers cannot read some tables, and which grants would let them. The read
-- itself is checked by rows/table_open.sql, with the rights of the dispatcher.

-- Returns the logins of the dispatchers' group. With roles, some of them may serve other databases.
create or replace function rowbell.dispatcher_group_logins() returns setof name
language sql stable set search_path = pg_catalog, pg_temp
begin atomic
  select distinct r.rolname
    from rowbell.group_members() g join pg_roles r on pg_has_role(r.oid, g.member, 'usage')
   where g.group_name = 'rowbell_dispatcher' and r.rolcanlogin
     and has_database_privilege(r.oid, current_database(), 'connect')
     and not pg_has_role(r.oid, (select n.nspowner from pg_namespace n where n.nspname = 'rowbell'), 'member');
end;

-- Returns the logins of the dispatchers that run, or else of the one that ran last. Before the first has run, it
-- returns the logins of their group as guesses. One guess that has a right is enough.
create or replace function rowbell.dispatcher_logins() returns table (login name, is_guess boolean)
language plpgsql stable rows 2 set search_path = pg_catalog, pg_temp as $$
begin
  return query
    select distinct last.login, false
      from (select h.login
              from rowbell.heartbeats h left join rowbell.processes p using (program, host, pid, started_at)
             where h.program = 'rowbell-dispatcher' and to_regrole(quote_ident(h.login)) is not null
             order by case when p.version is null then h.seen_at end desc nulls first fetch first row with ties) last;
  if not found then
    return query select g, true from rowbell.dispatcher_group_logins() as g;
  end if;
end $$;

-- Returns the privileges that a login lacks to open these tables, such as `select on public.orders`. LOCK TABLE needs
-- the right to the whole table, so grants of columns are not enough.
--   root     a table whose schema the login needs, even if it does not read the table; or NULL
--   grantee  the role through which the login is in the dispatchers' group, if `grantor` may give it the privilege
create or replace function rowbell.dispatcher_lacks(login name, relations oid[], root oid, grantor name)
returns table (privilege text, target text, relation oid, grantee name)
language sql stable set search_path = pg_catalog, pg_temp
begin atomic
  select p.privilege, p.target, c.oid, case when p.is_grantable then (
           select min(g.member) from rowbell.group_members() g
            where g.group_name = 'rowbell_dispatcher' and pg_has_role(r.oid, to_regrole(quote_ident(g.member)), 'usage')
         ) end
    from pg_roles r join pg_class c on c.oid = any (relations || root)
   cross join lateral (values
     ('usage on schema', c.relnamespace::regnamespace::text, has_schema_privilege(r.oid, c.relnamespace, 'usage'),
      has_schema_privilege(grantor, c.relnamespace, 'usage with grant option')),
     ('select on', c.oid::regclass::text, c.oid <> all (relations) or has_table_privilege(r.oid, c.oid, 'select'),
      has_table_privilege(grantor, c.oid, 'select with grant option')
        and has_schema_privilege(grantor, c.relnamespace, 'usage'))) as p (privilege, target, is_held, is_grantable)
   where r.rolname = login and not p.is_held;
end;

-- Returns why a login cannot open these tables, with the remedies, or NULL if it can. During a plan or an apply, it
-- leaves out what that is about to grant (apply/dispatcher_grants.sql).
create or replace function rowbell.dispatcher_denied(login name, relations oid[], root oid) returns text
language sql stable set search_path = pg_catalog, pg_temp
return (
  select format('the dispatchers'' login %I ', login) || nullif(concat_ws('; it ',
           'may not use the schema: grant usage on schema ' || lacks.schemas || ' to ' || quote_ident(login),
           'needs the right to each whole table: grant select on ' || lacks.tables || ' to ' || quote_ident(login),
           'is restricted by the row-level security of ' || secured.tables
             || ': give it BYPASSRLS or, unless row security is forced, the role of the table''s owner'), '')
    from (select string_agg(distinct l.target, ', ') filter (where l.privilege = 'usage on schema'),
                 string_agg(distinct l.target, ', ') filter (where l.privilege = 'select on')
            from rowbell.dispatcher_lacks(login, relations, root,
                                          nullif(current_setting('rowbell.grantor', true), '')) l
           where l.grantee is null) as lacks (schemas, tables)
   cross join (select string_agg(distinct c.oid::regclass::text, ', ')
                 from pg_roles r join pg_class c on c.oid = any (relations)
                where r.rolname = login and c.relrowsecurity and not r.rolsuper and not r.rolbypassrls
                  and (c.relforcerowsecurity or not pg_has_role(r.oid, c.relowner, 'usage'))) as secured (tables));

-- Returns why the dispatchers cannot open these tables, or NULL if nothing is known against it.
create or replace function rowbell.dispatchers_denied(relations oid[], root oid default null) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return (select case when not bool_or(d.is_guess) then string_agg(denied, '; ' order by denied)
                      when count(denied) = count(*) then min(denied) end
            from rowbell.dispatcher_logins() d
           cross join rowbell.dispatcher_denied(d.login, relations, root) as denied);
end $$;

-- Returns the tables that dispatchers read for an index, or for the backfill that a subscription has under way.
create or replace function rowbell.subscription_tables_read(target rowbell.subscriptions) returns oid[]
language plpgsql stable set search_path = pg_catalog, pg_temp set jit = off as $$
begin
  if target.kind = 'index' then
    return array(select p.relation::oid from rowbell.index_tables(target.id) p
                 union
                 select (rowbell.published_named(n.name)).relation from rowbell.join_nodes(target.settings) n);
  elsif not exists (select from rowbell.backfills b where b.subscription_id = target.id) then
    return '{}'::oid[];
  end if;
  return array(select p.relation::oid
                 from rowbell.index_walks w join rowbell.published_tables() p on p.id = w.published_id
                where w.subscription_id = target.id and w.phase <> 'done');
end $$;
