-- Gives logins the rights of Rowbell's groups, without a role for the group (docs/setup/roles.md, "Without roles").

-- A login is in a group if it has SELECT on the group's column. A privilege does better than a row of a table: it
-- follows a renamed role, goes with a dropped one, and is in a dump exactly if the login's other privileges are.
-- GRANT ... ON ALL TABLES sets no privilege of a column, so it puts nobody into a group.
create or replace view rowbell.memberships as
  select true as rowbell_app, true as rowbell_record, true as rowbell_publish, true as rowbell_subscribe,
         true as rowbell_index, true as rowbell_relay, true as rowbell_dispatcher, true as rowbell_gateway,
         true as rowbell_operator
   where false;

-- Returns the roles that get each group's rights: the logins that the schema's owner has put into it and, in an
-- installation with roles, the group's own role.
create or replace function rowbell.group_members() returns table (group_name name, member name)
language sql stable
begin atomic
  select g.attname, r.rolname
    from pg_class v join pg_attribute g on g.attrelid = v.oid
   cross join aclexplode(g.attacl) a join pg_roles r on r.oid = a.grantee
   where v.oid = 'rowbell.memberships'::regclass and a.grantor = v.relowner
  union all
  select g.attname, r.rolname
    from pg_class v join pg_attribute g on g.attrelid = v.oid join pg_roles r on r.rolname = g.attname
   where v.oid = 'rowbell.memberships'::regclass and pg_get_userbyid(v.relowner) = 'rowbell_owner';
end;

-- Grants (`held`) or revokes the rights of their groups, for one login or (NULL) for all members.
create or replace function rowbell.group_rights_set(held boolean, login name) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  listed record;
begin
  for listed in
      select r.privilege, string_agg(distinct quote_ident(m.member), ', ') as members
        from rowbell.group_rights() r cross join unnest(r.groups) as g (name)
        join rowbell.group_members() m on m.group_name = 'rowbell_' || g.name
          -- The role rowbell_app is a member of these two (roles.sql). A login needs their rights itself.
          or m.group_name = 'rowbell_app' and m.member <> m.group_name and g.name in ('record', 'subscribe')
       where login is null or m.member = login
       group by r.privilege order by r.privilege loop
    execute format(case when held then 'grant %s to %s' else 'revoke %s from %s' end, listed.privilege, listed.members);
  end loop;
end $$;

-- Checks the arguments of a change of membership, and waits for migrations, plans and other such changes: PostgreSQL
-- fails one of two transactions that change the same function.
create or replace function rowbell.membership_begin(called text, group_name name, login name) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  groups constant name[] := array(select g.attname from pg_attribute g
                                   where g.attrelid = 'rowbell.memberships'::regclass order by g.attnum);
begin
  if (group_name = any (groups)) is not true then
    raise exception '%: there is no group %', called, quote_nullable(group_name) using errcode = 'undefined_object',
      hint = format('The groups are %s.', array_to_string(groups, ', '));
  elsif not exists (select from pg_roles r where r.rolname = login) then
    raise exception '%: there is no role %', called, quote_nullable(login) using errcode = 'undefined_object',
      hint = 'Give the name without SQL quotes.';
  elsif login = (select pg_get_userbyid(n.nspowner) from pg_namespace n where n.nspname = 'rowbell') then
    raise exception '%: role % owns the schema rowbell, and always has every right', called, quote_ident(login)
      using errcode = 'invalid_grant_operation', hint = 'Name another login.';
  end if;
  perform pg_advisory_xact_lock(:LOCK_MIGRATION);
end $$;

-- PUBLIC
-- Gives a login the rights of a group in this database. Each `rowbell migrate` grants them again, as its release
-- defines them. It runs with the caller's rights, and needs those of the schema's owner.
create or replace function rowbell.grant_group(group_name name, login name) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.membership_begin('rowbell.grant_group', group_name, login);
  execute format('grant select (%I) on rowbell.memberships to %I', group_name, login);
  perform rowbell.group_rights_set(held => true, login => login);
end $$;

-- PUBLIC
-- Takes back what grant_group gave. The login keeps the rights of its other groups.
create or replace function rowbell.revoke_group(group_name name, login name) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.membership_begin('rowbell.revoke_group', group_name, login);
  if (group_name, login) not in (select m.group_name, m.member from rowbell.group_members() m) then
    raise warning 'rowbell.revoke_group: role % did not get % from rowbell.grant_group, so nothing was revoked',
      quote_ident(login), group_name using hint = 'What GRANT has given needs REVOKE.';
    return;
  end if;
  perform rowbell.group_rights_set(held => false, login => login);
  execute format('revoke select (%I) on rowbell.memberships from %I', group_name, login);
  perform rowbell.group_rights_set(held => true, login => login);
end $$;
