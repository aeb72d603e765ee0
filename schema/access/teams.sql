-- Who is in a team (docs/setup/roles.md). A team gives no rights: its roles are only told of each other's timers and
-- indexes.

-- True for the groups of Rowbell and of PostgreSQL. Strangers share them.
create or replace function rowbell.group_is_common(role oid) returns boolean
language sql stable
return pg_get_userbyid(role)
         ~ '^(pg_.*|rowbell_(owner|app|record|publish|subscribe|index|trusted|relay|dispatcher|gateway|operator))$';

-- Returns the other roles of a role's team: its groups, their members and its own, the operators and the schema's
-- owner. The team of an operator is every role. A dropped role has no team, and is in none.
create or replace function rowbell.team_of(role name) returns name[]
language plpgsql stable set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  origin constant oid := to_regrole(quote_ident(role));
begin
  if origin is null then
    return '{}'::name[];
  elsif rowbell.is_operator(role) then
    return array(select r.rolname from pg_roles r where r.oid <> origin);
  end if;
  -- OFFSET 0 makes each step a lookup, which reads no memberships of strangers.
  return array(
    with recursive groups (id) as (
      select origin
      union
      select m.roleid from groups g, lateral (select m.roleid from pg_auth_members m where m.member = g.id offset 0) m
       where not rowbell.group_is_common(g.id)),
    operators (id) as (
      select a.grantee from pg_proc f, aclexplode(f.proacl) a where f.oid = 'rowbell.administer()'::regprocedure
      union all
      select r.oid from pg_roles r where r.rolsuper),
    members (id) as (
      (select g.id from groups g where not rowbell.group_is_common(g.id) union all select o.id from operators o)
      union
      select m.member from members g, lateral (select m.member from pg_auth_members m where m.roleid = g.id offset 0) m
       where not rowbell.group_is_common(m.member))
    select pg_get_userbyid(t.id) from (table groups union table members) t where t.id <> origin);
end $$;
