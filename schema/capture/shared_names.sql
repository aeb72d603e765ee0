-- One schema for each tenant: with schema_scope, t1.posts and t2.posts share the name posts and its event types, and
-- their schemas are their scopes.
--
-- The scope is stored (published.tenant) and never follows a rename by itself. Else a table's owner could send events
-- to another tenant by renaming the schema. The types of a shared name have published_id 0, and their owner decides
-- which tables join.

-- Returns the start of the subjects of a table's events: posts, or t1.posts for a shared name. Rows of two tenants can
-- have the same key, and must not wait for each other in an ordered subscription.
create or replace function rowbell.published_subject(p rowbell.published) returns text
language sql immutable
return coalesce(rowbell.percent_encode((p).tenant::text) || '.', '') || (p).name;

-- Returns the scope of an event about all rows of a table.
create or replace function rowbell.published_whole_scope(p rowbell.published) returns text
language sql immutable
return case when (p).scope is not null then '*' else rowbell.scope_of((p).tenant::text) end;

-- Returns the ids of the publications that conflict with a publication of this name and tenant. If `tenant` is NULL,
-- the name is not shared, so every publication of the name conflicts. The array may contain NULLs.
create or replace function rowbell.published_rivals(name text, tenant name) returns int[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_variable
begin
  -- An argument of the type name gives all arguments its collation, which is not that of the index.
  if tenant is null then
    return array(select o.id from rowbell.published o where o.name = name collate "default");
  end if;
  return array(select (select o.id from rowbell.published o
                        where o.name = name collate "default" and coalesce(o.tenant, '') = t)
                 from unnest(array['', tenant]) as t);
end $$;

-- Returns the publication of another table that has the same published name as p, or NULL.
create or replace function rowbell.published_namesake(p rowbell.published) returns rowbell.published
language plpgsql stable set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  rivals constant int[] := rowbell.published_rivals(p.name, p.tenant);
  other  rowbell.published;
begin
  -- A publication that conflicts with p comes first. The search ends at the first table, however many share the name.
  select o.* into other from rowbell.published_tables() o
   where o.id = any (rivals) and o.id is distinct from p.id and o.relation is not null limit 1;
  if not found then
    select o.* into other from rowbell.published_tables() o
     where o.name = p.name and o.id is distinct from p.id and o.relation is not null limit 1;
  end if;
  return other;
end $$;

-- Checks that the caller may give p its name, and returns the role that owns the name's types from now on. The caller
-- must hold the publication lock.
create or replace function rowbell.publish_check_name(caller name, was rowbell.published, p rowbell.published)
returns name
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  other constant rowbell.published := rowbell.published_namesake(p);
  joins constant boolean := (was.name, was.tenant) is distinct from (p.name, p.tenant);
  holder name;
begin
  if exists (select from rowbell.event_types t
              where t.type = any (array[p.name || '.create', p.name || '.update', p.name || '.delete'])
                and t.published_id is null) then
    raise exception 'rowbell.publish: a domain event with the name %.create, .update or .delete is declared', p.name
      using errcode = 'duplicate_object', hint = 'Pass another name => ''...''.';
  end if;
  if other.id is null then
    return (select pg_get_userbyid(c.relowner) from pg_class c where c.oid = p.relation);
  elsif (other.tenant <> p.tenant) is not true then
    raise exception 'rowbell.publish: the name % is taken by table %', quote_literal(p.name), other.relation
      using errcode = 'duplicate_object',
            hint = case
              when other.tenant = p.tenant then
                format('It has the scope %s. Publish it again if its schema was renamed, or unpublish it.', p.tenant)
              when other.tenant is not null or p.tenant is not null then
                'Tables share a name only if all of them have schema_scope.'
              else 'Pass another name => ''...''.' end;
  end if;

  select t.owner into holder from rowbell.event_types t where t.type = p.name || '.update';
  if (joins or p.webhook <> other.webhook) and not rowbell.may_manage(caller, holder) then
    raise exception 'rowbell.publish: the shared name % belongs to role %', quote_literal(p.name), quote_ident(holder)
      using errcode = 'insufficient_privilege',
            hint = 'Only its members and operators may add a table to the name, '
                   'give one another scope, or change webhook.';
  elsif joins and p.webhook <> other.webhook then
    raise exception 'rowbell.publish: the tables that share the name % have webhook %',
      quote_literal(p.name), other.webhook::text
      using errcode = 'invalid_parameter_value',
            hint = format('Leave the option out, or first change it for all of them, on table %s.', other.relation);
  end if;
  -- One tenant's role must not keep the name once another tenant's table has it.
  if joins and not exists (select from pg_roles r where r.rolname = holder and rowbell.owns(r.rolname, p.relation)) then
    return caller;
  end if;
  return holder;
end $$;

-- Copies p's option webhook to all tables that share its name. The option is a property of the name's event types, so
-- the tables cannot differ. Call it before the types change.
create or replace function rowbell.publish_share_webhook(p rowbell.published) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if p.tenant is null
     or not exists (select from rowbell.event_types t
                     where t.type = p.name || '.update' and t.webhook <> p.webhook) then
    return;
  end if;
  update rowbell.published o set webhook = p.webhook
   where o.name = p.name and o.webhook <> p.webhook and o.id is distinct from p.id;
  if found then
    perform rowbell.capture_comment(o) from rowbell.published_tables() o
      where o.name = p.name and o.relation is not null and o.id is distinct from p.id;
    raise warning 'rowbell.publish: webhook is now % for all tables that share the name %',
      p.webhook::text, quote_literal(p.name);
  end if;
end $$;

-- Returns the shared names that these patterns match. An index holds none of them, because its documents are identified
-- by name and key. by_name is true if a matching pattern names the table, rather than all tables with *.
create or replace function rowbell.shared_names_matching(patterns text[]) returns table (name text, by_name boolean)
language sql stable
begin atomic
  select left(t.type, -7), bool_or(not starts_with(pattern, '*'))
    from rowbell.event_types t cross join unnest(patterns) as pattern
   where t.published_id = 0 and right(t.type, 7) in ('.create', '.update', '.delete')
     and rowbell.type_matches(pattern, t.type)
     and exists (select from rowbell.published p where p.name = left(t.type, -7))
   group by 1;
end;

-- Warns once, when a name becomes shared, if indexes ask for it.
create or replace function rowbell.publish_tell_indexes(p rowbell.published) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if p.tenant is not null
     and not exists (select from rowbell.event_types t where t.type = p.name || '.update' and t.published_id = 0)
     and exists (select from rowbell.subscriptions s cross join unnest(s.types) as pattern
                  cross join unnest('{.create,.update,.delete}'::text[]) as op
                  where s.kind = 'index' and rowbell.type_matches(pattern, p.name || op)) then
    raise warning 'rowbell.publish: an index asks for %, but tables with schema_scope are not indexed',
      quote_literal(p.name);
  end if;
end $$;
