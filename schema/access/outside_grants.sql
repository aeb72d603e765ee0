-- Grants on Rowbell's objects that Rowbell did not make: those of default privileges, and those of a backup's login.
-- Default privileges without IN SCHEMA are meant for the application, but apply to all that their role creates.

-- Returns what a role's default privileges grant to other roles in every schema. `kind` is that of pg_default_acl.
create or replace function rowbell.default_grants(creator name)
returns table (kind "char", grantee regrole, privilege text)
language sql stable
begin atomic
  select d.defaclobjtype, a.grantee::regrole, a.privilege_type
    from pg_default_acl d cross join aclexplode(d.defaclacl) a
   where d.defaclrole = to_regrole(quote_ident(creator)) and d.defaclnamespace = 0
     and a.grantee not in (0, d.defaclrole);
end;

-- Takes back what default privileges have granted on objects that the current role has just created. `objects` is
-- spelled as for REVOKE, such as `table rowbell.jobs, rowbell.events`; NULL means none.
create or replace function rowbell.default_grants_revoke(kind "char", objects text) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  grantees constant text := (select string_agg(distinct g.grantee::text, ', ')
                               from rowbell.default_grants(current_user) g where g.kind = default_grants_revoke.kind);
begin
  if grantees is not null and objects is not null then
    execute format('revoke all on %s from %s', objects, grantees);
  end if;
end $$;

-- Returns Rowbell's tables. has_values: it holds row values, and default privileges have opened it in no release.
create or replace function rowbell.own_tables() returns table (relation regclass, has_values boolean)
language sql stable
begin atomic
  select c.oid::regclass, c.relname in ('event_values', 'join_steps', 'serialized', 'tracked_copies')
    from pg_depend d join pg_class c on c.oid = d.objid
   where d.refclassid = 'pg_namespace'::regclass and d.refobjid = 'rowbell'::text::regnamespace
     and d.classid = 'pg_class'::regclass and c.relkind = 'r';
end;

-- Returns the roles other than the owner to which SELECT was granted on each of these tables.
create or replace function rowbell.readers_of(tables oid[]) returns setof regrole
language sql stable
begin atomic
  select a.grantee::regrole from pg_class c cross join aclexplode(c.relacl) a
   where c.oid = any (tables) and a.privilege_type = 'SELECT' and a.grantee not in (0, c.relowner)
   group by a.grantee having count(distinct c.oid) = cardinality(tables);
end;

-- Returns the statements that let a login dump the schema. `login` is quoted for SQL.
create or replace function rowbell.backup_grants_sql(login text) returns text
language sql stable
return format('grant usage on schema rowbell to %1$s; grant select on all tables in schema rowbell to %1$s; '
              'grant select on all sequences in schema rowbell to %1$s', login);
