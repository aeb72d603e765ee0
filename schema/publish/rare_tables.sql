-- Kinds of tables that capture serves badly. publish and doctor say so, and name the remedy.

-- Returns the publications of these tables. A table counts even if it has lost its triggers.
create or replace function rowbell.published_among(relations oid[]) returns setof rowbell.published
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp as $$
begin
  return query select p.* from unnest(relations) as r cross join rowbell.published_of(r) p where p.id is not null;
end $$;

-- Returns the tables of which a table is a partition or a child, at any depth.
create or replace function rowbell.table_ancestors(relation oid) returns oid[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return array(with recursive above as (
                 select i.inhparent from pg_inherits i where i.inhrelid = relation and not i.inhdetachpending
                 union select i.inhparent from above a join pg_inherits i on i.inhrelid = a.inhparent)
               select a.inhparent from above a);
end $$;

-- Refuses to publish a table beside its parent or its child, because each would take the other's triggers. A parent
-- that is published already takes over a new child, and a partitioned table its partitions; doctor then reports these.
create or replace function rowbell.publish_check_family(was rowbell.published, wanted rowbell.published) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  family record;
begin
  select p.relation as parent, wanted.relation as child into family
    from rowbell.published_among(rowbell.table_ancestors(wanted.relation)) p
  union all
  select wanted.relation, p.relation
    from rowbell.published_among(array(select rowbell.publish_relations(wanted.relation))) p
   where was.id is null and not rowbell.is_partitioned(wanted.relation)
  limit 1;
  if found then
    raise exception 'rowbell.publish: table % inherits from table %, so only one of them can be published',
      family.child, family.parent
      using errcode = 'object_not_in_prerequisite_state',
            hint = 'Publish only the parent: its events cover the rows of its children.';
  end if;
end $$;

-- Returns the findings of doctor about the kind of a published table, each with the statement that ends it.
create or replace function rowbell.table_drawbacks(publication rowbell.published)
returns table (problem text, relation regclass, detail text, sql text)
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan as $$
begin
  return query
  select 'table is unlogged', r::regclass,
         'it is unlogged, so a crash or a failover empties it without an event',
         format('alter table %s set logged', r::regclass)
    from rowbell.publish_relations(publication.relation) as r
   where (select c.relpersistence = 'u' and c.relkind = 'r' from pg_class c where c.oid = r);
  if not exists (select from pg_index i where i.indrelid = publication.relation and i.indisexclusion) then
    return;
  end if;
  -- The index of a key WITHOUT OVERLAPS is a GiST index, which gives no order.
  return query
  select 'key has no order', publication.relation,
         'its temporal key has no B-tree index, so each page of a backfill or of an index''s rebuild reads all rows',
         format('create index %son %s (%s)',
                case when not rowbell.is_partitioned(publication.relation) then 'concurrently ' end,
                publication.relation, k.names)
    from (select string_agg(quote_ident(a.attname), ', ' order by c.place) as names,
                 array_agg(a.attnum order by c.place) as numbers
            from unnest(rowbell.columns_to_read(publication, publication.key)) with ordinality as c (name, place)
            join pg_attribute a on a.attrelid = publication.relation and a.attname = c.name) k
    join pg_index i on i.indrelid = publication.relation and i.indisvalid and i.indpred is null
   where (i.indkey::int2[])[:cardinality(k.numbers) - 1] @> k.numbers
   group by k.names
  having bool_and(not pg_index_column_has_property(i.indexrelid, 1, 'orderable'));
end $$;

-- Returns why the rows of a hypertable cannot be captured, or NULL.
create or replace function rowbell.hypertable_problem(publication rowbell.published) returns text
language sql stable
return (select case when string_to_array(substring(h ->> 'version', '^[0-9.]*[0-9]'), '.')::int[] < '{2, 26, 4}'
                      then format('TimescaleDB %s hands wrong rows to triggers, which 2.26.4 mends', h ->> 'version')
                    when h -> 'is_compressed' = 'true'
                      then 'TimescaleDB shows no deleted rows to triggers while the columnstore (compression) is on' end
          from rowbell.hypertable_of((publication).relation) as h where (publication).capture = 'rows');

-- Refuses a hypertable that cannot be captured with these options, or whose chunks capture would not recognize.
create or replace function rowbell.publish_check_hypertable(wanted rowbell.published) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  chunk_schema constant text := rowbell.hypertable_of(wanted.relation) ->> 'chunk_schema';
begin
  if chunk_schema <> :CHUNK_SCHEMA then
    raise exception 'rowbell.publish: hypertable % keeps its chunks in schema %, and not in %',
      wanted.relation, quote_ident(chunk_schema), :CHUNK_SCHEMA
      using errcode = 'feature_not_supported', hint = 'Create it without associated_schema_name.';
  elsif chunk_schema is not null and rowbell.hypertable_problem(wanted) is not null then
    raise exception 'rowbell.publish: the rows of hypertable % cannot be captured: %. '
                    'Change that, or give it the option capture: collection',
      wanted.relation, rowbell.hypertable_problem(wanted) using errcode = 'feature_not_supported';
  end if;
end $$;

-- Warns of the drawbacks of a table when it is first published.
create or replace function rowbell.publish_warn_rare(was rowbell.published, wanted rowbell.published) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  drawback record;
begin
  if was.id is not null then
    return;
  end if;
  perform rowbell.publish_warn_framework(wanted.relation);
  for drawback in select * from rowbell.table_drawbacks(wanted) loop
    raise warning 'rowbell.publish: table %: %. Run: %', drawback.relation, drawback.detail, drawback.sql;
  end loop;
end $$;
