-- Subscriptions and types that were made before schema 11, and so have no owner of their own. They belong to the
-- schema's owner until `rowbell migrate --owner` gives them away.

-- Returns the roles that may own subscriptions or types, are not operators, and are in use: logins, and groups that a
-- login can only SET ROLE to.
create or replace function rowbell.applications() returns name[]
language sql stable set search_path = pg_catalog, pg_temp
return array(select r.rolname from pg_roles r
              where not has_function_privilege(r.oid, 'rowbell.administer()'::text, 'execute')
                and (has_function_privilege(r.oid, 'rowbell.remove_subscription(text)'::text, 'execute')
                     or has_function_privilege(r.oid, 'rowbell.declare_type(text, text, boolean)'::text, 'execute'))
                and (r.rolcanlogin or exists (select from pg_roles l
                                               where l.rolcanlogin and pg_has_role(l.oid, r.oid, 'member')
                                                 and not pg_has_role(l.oid, r.oid, 'usage')))
              order by starts_with(r.rolname, 'rowbell_'), r.rolname);

-- Returns the unowned subscriptions and types. `kind` is the subscription's kind, or 'type'. `keeper` is the schema's
-- owner. Types have no time of creation, so all types that the schema's owner has declared count.
create or replace function rowbell.unowned() returns table (kind text, name text, keeper name)
language sql stable as $$
  with owners as materialized (
    select m.applied_at as since,
           (select pg_get_userbyid(n.nspowner) from pg_namespace n where n.nspname = 'rowbell') as keeper
      from rowbell.migrations m
     where m.version = 11 and m.applied_at > (select f.applied_at from rowbell.migrations f where f.version = 1))
  select s.kind, s.name, o.keeper from owners o join rowbell.subscriptions s on s.owner = o.keeper
   where s.kind <> 'sse' and s.created_at < o.since
  union all
  select 'type', t.type, o.keeper from owners o join rowbell.event_types t on t.owner = o.keeper
   where t.published_id is null and not starts_with(t.type, 'rowbell.')
$$;

-- Raises an error if the subscription is unowned. Its existence is no other role's secret, and "not found" would look
-- like a removal that succeeded.
create or replace function rowbell.refuse_unowned(subscription text) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if exists (select from rowbell.unowned() u where u.kind <> 'type' and u.name = subscription) then
    raise exception 'rowbell: the subscription % has no owner yet', quote_literal(subscription)
      using errcode = 'insufficient_privilege',
            hint = 'An administrator gives it one: rowbell migrate --owner ROLE.';
  end if;
end $$;
