-- Finds the tenant's column of a table that is read for a document, also if the table has no scope. `scoped` names the
-- table that gives the document its scope, and `planned` is that table if a plan has yet to store it.

-- Returns the publication of a table, or else only its relation.
create or replace function rowbell.table_source(relation oid) returns rowbell.published
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  source rowbell.published := rowbell.published_of(relation);
begin
  source.relation := relation;
  return source;
end $$;

-- Returns the keys of the tables of tenants: those that the scope column refers to, and itself if it is a key.
create or replace function rowbell.tenant_keys(owner rowbell.published) returns table (relation oid, name text)
language sql stable
begin atomic
  select l.other, l.theirs[1] from rowbell.join_links((owner).relation) l
   where l.outward and l.ours = array[rowbell.column_to_read(owner, (owner).scope)::text]
  union select (owner).relation, rowbell.column_to_read(owner, (owner).scope) where (owner).key = array[(owner).scope];
end;

-- INTERNAL for dispatcher, operator.
-- Returns the column that filters a table as a scope would, unless the table has a scope or is shared. That is the key
-- of a table of tenants. In another table it is named like the scope column, and no foreign key contradicts. The name
-- of a key, such as `id`, needs a foreign key.
create or replace function rowbell.narrowing_column(source rowbell.published, scoped text, planned jsonb default null)
returns text
language plpgsql stable set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan as $$
declare
  owner rowbell.published;
begin
  if source.scope is not null or source.tenant is not null or source.shared then
    return null;
  end if;
  owner := case when planned is null then rowbell.published_named(scoped)
                else jsonb_populate_record(owner, planned) end;
  return (
    with keys as materialized (select * from rowbell.tenant_keys(owner))
    select k.name from keys k where k.relation = source.relation
    union all
    select a.attname::text from pg_attribute a
     where a.attrelid = source.relation and a.attname in (owner.scope, rowbell.column_to_read(owner, owner.scope))
       and coalesce((select bool_or(c.confrelid in (select k.relation from keys k)) from pg_constraint c
                      where c.conrelid = source.relation and c.contype = 'f' and c.conkey = array[a.attnum]
                        and exists (table keys)), owner.key <> array[owner.scope])
    limit 1);
end $$;

-- INTERNAL for dispatcher, operator.
-- Says that a table has lost that column.
create or replace function rowbell.narrowing_lost(name text, relation regclass) returns text
language sql stable
return format('column %I of table %s was its tenant''s, but is gone or no longer matches the root''s scope: '
              'give the table a `scope`, or `shared: true`', name, relation);

-- Says how to set an option of a table: in the file that manages it, or else by a command.
create or replace function rowbell.table_option_advice(publication rowbell.published, entry text, flags text)
returns text
language sql stable
return case when rowbell.is_rehearsal()
                 or exists (select from rowbell.managed m where m.published_id = (publication).id)
            then format('in rowbell.yaml, give table %s `%s`', (publication).relation, entry)
            else format('run rowbell table set %s %s', (publication).relation, flags) end;

-- Says that it is unclear which column of a table names its tenant, or returns NULL. Such a column has the name of the
-- scope column, or foreign keys lead from it to a table of tenants. The children of a tenant's own row are its own.
create or replace function rowbell.tenant_doubt(source rowbell.published, scoped text, is_child boolean) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  owner constant rowbell.published := rowbell.published_named(scoped);
  names text[];
begin
  if owner.scope is null or source.scope is not null or source.tenant is not null or source.shared
     or is_child and owner.key = array[owner.scope] or rowbell.narrowing_column(source, scoped) is not null then
    return null;
  end if;
  with recursive reached (name, relation, referred) as (
    select c::text collate "default", source.relation::oid, c::text collate "default"
      from unnest(rowbell.table_columns(source.relation)) as c
    union
    select r.name, l.other, l.theirs[array_position(l.ours, r.referred)]
      from reached r cross join rowbell.join_links(r.relation) l where l.outward and r.referred = any (l.ours))
  select array_agg(distinct r.name) into names from reached r
   where (r.relation, r.referred) in (select * from rowbell.tenant_keys(owner))
      or r.name = rowbell.column_to_read(owner, owner.scope) and owner.key <> array[owner.scope];
  return case when names is not null then format(
    'table %s has no scope, and it is unclear whether %s names its tenant: %s. If all tenants share its rows, give it '
    '`shared: true` instead', source.relation, array_to_string(names, ' or '),
    rowbell.table_option_advice(source, 'scope: ' || names[1], '--scope ' || names[1])) end;
end $$;
