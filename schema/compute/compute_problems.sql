-- Finds why the computed members of a type cannot work, and who may have them.

-- Returns what messages call a member.
create or replace function rowbell.compute_label(member text) returns text
language sql immutable
return case member when 'rowbell_where' then 'track: where' else rtrim('compute ' || member) end;

-- Returns why members cannot be computed for a tenant, or NULL if they can.
create or replace function rowbell.compute_scope_problem(computed jsonb, tenant text) returns text
language sql immutable
return case when tenant ^@ 'sha256:' and octet_length(tenant) = 71 and computed @? '$.members.tables.scope'
            then 'compute: the scope is stored as a digest, so its rows cannot be told from those of others' end;

-- Returns the tables that a type's computed members read. A table that is gone is NULL.
create or replace function rowbell.compute_relations(settings jsonb) returns oid[]
language sql stable
return array(select rowbell.compute_relation(t) from jsonb_array_elements(settings #> '{computed,tables}') as t);

-- Returns the published names among them.
create or replace function rowbell.compute_published(settings jsonb) returns text[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  relations constant oid[] := rowbell.compute_relations(settings);
begin
  return array(select p.name from rowbell.published_tables() p where p.relation = any (relations) and p.tenant is null);
end $$;

-- Returns the names of all tables that a type reads.
create or replace function rowbell.object_tables(declared rowbell.object_types) returns text[]
language sql stable
return array(select node ->> 'name' from jsonb_array_elements((declared).settings -> 'joined') as node)
       || case when (declared).settings ? 'computed' then rowbell.compute_published((declared).settings) end;

-- Returns why a role may not read these tables, or NULL if it may. An expression can use a whole row, so all columns
-- count.
create or replace function rowbell.compute_denied(role name, tables jsonb) returns text
language plpgsql stable strict set search_path = pg_catalog, pg_temp as $$
begin
  return (select min(rowbell.columns_denied(role, rowbell.compute_relation(t), null))
            from jsonb_array_elements(tables) as t);
end $$;

-- INTERNAL for everybody. It only raises an error.
-- Begins each function of computed members. Its caller must be a dispatcher, or may build events and read its tables.
create or replace function rowbell.compute_admit(tables jsonb, ticket text) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  caller constant name := rowbell.caller_of(ticket, 'rowbell.compute_call');
  denied text;
begin
  if not has_function_privilege(caller, 'rowbell.index_write'::regproc::oid, 'execute') then
    denied := rowbell.worded_for_type(rowbell.compute_denied(caller, tables));
  end if;
  if denied is not null then
    raise exception '%', denied using errcode = 'insufficient_privilege';
  end if;
end $$;

-- Returns why a member may not read one of its tables, or NULL if it may. `scoped` gives the type its scope.
create or replace function rowbell.compute_table_problem(named jsonb, has_tenant boolean, scoped text) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  relation    constant regclass := rowbell.compute_relation(named);
  publication constant rowbell.published := rowbell.published_of(relation);
  relative    constant regclass := (
    with recursive above (oid) as (
      select rowbell.table_tree(relation)
      union select i.inhparent from above a join pg_inherits i on i.inhrelid = a.oid)
    select min(a.oid) from above a where a.oid <> relation and (rowbell.published_of(a.oid)).id is not null);
begin
  return case
    when relation is null then format('table %I.%I is gone', named ->> 'schema', named ->> 'name')
    when named ->> 'schema' ~ '^(pg_|rowbell$|information_schema$)'
      then format('%s is no table of the application', relation)
    when exists (select from rowbell.table_tree(relation) as t join pg_class c on c.oid = t
                  where c.relkind not in ('r', 'p'))
      then format('%s is not a plain table, so it hides what it reads: name the tables themselves', relation)
    when relative is not null
      then format('table %s shares its rows with the published table %s: read that one', relation, relative)
    when publication.tenant is not null
      then format('table %s has schema_scope, which compute does not support', relation)
    when publication.id is not null and (rowbell.published_named(publication.name)).relation is null
      then format('table %s is not captured: it must be published again, see rowbell doctor', relation)
    when publication.scope is not null and not has_tenant
      then format('table %s has a scope, but the type has none: give its root a scope', relation)
    when rowbell.compute_scope(relation, scoped) <> coalesce(named ->> 'scope', '')
      then format('the scope of table %s has changed: run rowbell apply, or set the source again', relation)
    else (select min(rowbell.risk_text(r.what, r.owner)) from rowbell.table_risks(relation) r where not r.accepted) end;
end $$;

-- Returns the reasons why a type's computed members cannot work, whatever the rights.
create or replace function rowbell.compute_problems(declared rowbell.object_types, root rowbell.published)
returns setof text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return query
    select rowbell.compute_label(m ->> 'name') || ': ' || f.problem
      from jsonb_array_elements(declared.settings #> '{computed,members}') as m cross join lateral (
        select case
          when m ->> 'name' = any (rowbell.object_members(declared.settings))
            then 'a column or a join has that name too: leave it out of `columns` or `join`'
          when m ? 'clash'
            then format('%I names two tables, or a table and a WITH query: use it for one', m ->> 'clash')
          when m -> 'tables' <> '[]' and m -> 'columns' = '[]'   -- as in `where order_id = id`
            then 'it reads a table but no column of new or old, so all objects would get the same rows' end
        union all
        select rowbell.compute_table_problem(t, root.scope is not null or declared.settings ? 'scope_node',
                                           rowbell.object_scope_table(declared))
          from jsonb_array_elements(m -> 'tables') as t
        union all
        select case when p.provolatile <> 'i'
                      then format('function %s is not immutable, so it hides what it reads', p.oid::regprocedure)
                    when not rowbell.role_is_trusted(p.proowner) and not rowbell.role_is_accepted(p.proowner)
                      then rowbell.risk_text('function ' || p.oid::regprocedure, pg_get_userbyid(p.proowner)) end
          from jsonb_to_recordset(m -> 'calls') as c (schema name, name name)
          join pg_namespace n on n.nspname = c.schema
          join pg_proc p on p.proname = c.name and p.pronamespace = n.oid) as f (problem)
     where f.problem is not null;
end $$;

-- Returns why the code of a type's owner, or that of its root, may not run in a dispatcher's session, or NULL if it
-- may. An immutable function can still leave a lock or a prepared statement there.
create or replace function rowbell.compute_distrust(declared rowbell.object_types, root rowbell.published) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return 'compute: ' || coalesce(
    (select rowbell.risk_text('the type', r.rolname) from pg_roles r
      where r.rolname = (rowbell.object_head(declared)).owner
        and not rowbell.role_is_trusted(r.oid) and not rowbell.role_is_accepted(r.oid)),
    (select min(rowbell.risk_text(r.what, r.owner)) from rowbell.table_risks(root.relation) r where not r.accepted));
end $$;

-- Returns why the function of a stored type must not be called now, or NULL if it may be or the type has none.
create or replace function rowbell.compute_function_problem(declared rowbell.object_types) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  root rowbell.published;
begin
  if not declared.settings ? 'computed' then
    return null;
  end if;
  root := rowbell.published_named(declared.source ->> 'from');
  return coalesce(
    (select min(p) from rowbell.compute_problems(declared, root) as p), rowbell.compute_distrust(declared, root),
    (select min(format('%s: function %I.%I is gone', rowbell.compute_label(m ->> 'name'), c.schema, c.name))
       from jsonb_array_elements(declared.settings #> '{computed,members}') as m
      cross join jsonb_to_recordset(m -> 'calls') as c (schema name, name name)
      where not exists (select from pg_namespace n   -- a type with a modifier looks like a call
                         where n.nspname = c.schema
                           and n.oid in (select p.pronamespace from pg_proc p where p.proname = c.name union all
                                         select t.typnamespace from pg_type t where t.typname = c.name))),
    case when rowbell.compute_function(declared) is null then format(
      'compute: function %I.%I is gone, changed, or has another owner: run rowbell apply, or set the source again',
      declared.settings #>> '{computed,schema}', declared.settings #>> '{computed,function}') end);
end $$;

-- True if an error says that an expression does not suit the database. That is class 42, or a missing schema. But a
-- value can have bad syntax too, as in to_tsquery.
create or replace function rowbell.compute_state_is_of_text(state text) returns boolean
language sql immutable
return left(state, 2) in ('42', '3F') and state not in ('42601', '42602', '42622');

-- Computes a member for a row of NULLs, and returns the error if its text no longer suits the database, or else NULL.
-- Only call it if compute_function_problem finds nothing.
create or replace function rowbell.compute_trial(computed jsonb, member text) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  result constant record := rowbell.compute_call(computed, row(array[member], '{}', '{}', '', null, false));
begin
  return case when result.member = member and (rowbell.compute_state_is_of_text(result.state)
                                               or result.message ~ '^invalid input value for enum .*: ".+"$')
              then rowbell.compute_label(member) || ': ' || result.message end;
end $$;

-- True if a member's error is a problem of its type, which all roots would have. A value can also name a missing
-- schema, type or label of an enum, so these errors must come without values too.
create or replace function rowbell.compute_error_is_of_type(plan rowbell.object_plan, state text) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  computed constant jsonb := (plan.declared).settings -> 'computed';
begin
  if state not in ('22P02', '3F000', '42704') then
    return rowbell.compute_state_is_of_text(state);
  end if;
  return exists (select from jsonb_array_elements(computed -> 'members') as m
                  where rowbell.compute_trial(computed, m ->> 'name') is not null);
end $$;

-- Returns a digest of the application's functions that a type's expressions call, and of those that their texts name.
-- It is NULL if there are none.
create or replace function rowbell.compute_calls_digest(settings jsonb) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
begin
  if (settings @? '$.computed.members.calls[*]') is not true then
    return null;
  end if;
  return (
    with recursive called (definition) as (
      select pg_get_functiondef(p.oid)
        from jsonb_to_recordset(jsonb_path_query_array(settings, '$.computed.members.calls[*]'))
             as c (schema name, name name)
        join pg_namespace n on n.nspname = c.schema
        join pg_proc p on p.proname = c.name and p.pronamespace = n.oid and p.prokind = 'f'
      union
      select pg_get_functiondef(p.oid)
        from called c cross join regexp_matches(c.definition, $re$(\w+)"?\s*[(]$re$, 'g') as m
        join pg_proc p on p.proname in (m[1]::name, lower(m[1])::name) and p.prokind = 'f' and p.provolatile = 'i'
                      and p.pronamespace <> all ('{pg_catalog,rowbell}'::regnamespace[]))
    select encode(sha256(convert_to(string_agg(c.definition, '' order by c.definition collate "C"), 'UTF8')), 'base64')
      from called c);
end $$;

-- Raises an error unless a type may get the function for its computed members.
create or replace function rowbell.compute_check(wanted rowbell.object_types, root rowbell.published) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  called constant text := 'rowbell.set_type_source';
  owner  constant name := (rowbell.object_head(wanted)).owner;
  home   constant text := wanted.settings #>> '{computed,schema}';
begin
  perform rowbell.refuse(called, rowbell.compute_distrust(wanted, root));
  perform rowbell.refuse(called, format('compute: the type''s owner needs a function beside its root: '
                                        'grant create on schema %I to %I', home, owner))
    where not has_schema_privilege(owner, home, 'create');
end $$;

-- Writes further parts for the stamp of a builder (rows/kept_statements.sql): all that compute_function_problem depends
-- on, besides these `relations`.
create or replace function rowbell.compute_stamp(declared rowbell.object_types, relations oid[]) returns setof text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return query
    select format('array(select f.xmin from pg_proc f where f.proname = %L)',
                  declared.settings #>> '{computed,function}')
    union all
    select format('array(select (f.xmin, rowbell.role_is_trusted(f.proowner), '
                  'rowbell.role_is_accepted(f.proowner)) from pg_proc f where f.proname = %L)', called #>> '{}')
      from jsonb_path_query(declared.settings, '$.computed.members.calls.name') as called
    union all
    select format('(rowbell.role_is_trusted(%1$L) or rowbell.role_is_accepted(%1$L))',
                  to_regrole(quote_ident((rowbell.object_head(declared)).owner))::oid)
    union all
    select rowbell.stamp_trust(relation) from unnest(relations) as relation where relation is not null;
end $$;
