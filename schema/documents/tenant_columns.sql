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

-- Returns the columns that may have the tenant, unless the table has a scope or is shared: one that is named like the
-- scope column, and those whose foreign keys lead to the same table.
--   is_certain  it has that name, and no foreign key contradicts. The name of a key, such as `id`, needs a foreign key.
create or replace function rowbell.tenant_columns(source rowbell.published, scoped text, planned jsonb default null)
returns table (name text, is_certain boolean)
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan as $$
declare
  owner  rowbell.published;
  tenant text;
  goals  oid[];   -- the tables of tenants
begin
  if source.scope is not null or source.tenant is not null or source.shared then
    return;
  end if;
  owner := case when planned is null then rowbell.published_named(scoped)
                else jsonb_populate_record(owner, planned) end;
  tenant := rowbell.column_to_read(owner, owner.scope);
  goals := array(select l.other from rowbell.join_links(owner.relation) l where l.outward and l.ours = array[tenant]
                 union select owner.relation where owner.key = array[owner.scope]);
  return query
    select a.attname::text, a.attname = tenant and (k.referred is null or goals = '{}' or k.referred && goals)
      from pg_attribute a cross join lateral (
        select array_agg(c.confrelid) as referred from pg_constraint c
         where c.conrelid = source.relation and c.contype = 'f' and c.conkey = array[a.attnum]) k
     where tenant is not null and a.attrelid = source.relation and a.attnum > 0
       and (a.attname = tenant and owner.key <> array[owner.scope]
            or k.referred && goals and source.relation <> all (goals));
end $$;

-- INTERNAL for dispatcher, operator.
-- Returns the column that filters such a table as a scope would, or NULL.
create or replace function rowbell.narrowing_column(source rowbell.published, scoped text, planned jsonb default null)
returns text
language sql stable
return (select c.name from rowbell.tenant_columns(source, scoped, planned) c where c.is_certain);
