-- Finds the rows of the root that have or had a joined row. Its event has its link before and after the change. From
-- there to the root, the present rows are read. If one of these has moved meanwhile, its own event names its former
-- parent.

-- Returns the largest number of parents that one search finds.
create or replace function rowbell.join_search_rows() returns int language sql immutable return 100000;

-- Returns the links of an event: the values of these columns before and after the change, each link as a JSON array of
-- texts. A create or a delete has only one link. A link is NULL if the event lacks one of the columns.
create or replace function rowbell.join_event_links(event rowbell.events, publication rowbell.published, columns text[])
returns setof jsonb
language sql stable
begin atomic
  select case when bool_and(x.value is not null) then jsonb_agg(x.value #>> '{}' order by c.i) end
    from (values ('old'), ('new')) as side (name) cross join unnest(columns) with ordinality as c (name, i)
    -- `offset 0` keeps this a lookup by the event's seq.
    left join lateral (select o as stored from rowbell.event_values o
                        where o.event_seq = (event).seq and o.subscription_id = 0 offset 0) v
      on (v.stored).published_id = (publication).id
   cross join lateral (
     select case side.name when 'old' then rowbell.values_old((v.stored).old, (v.stored).new, (v.stored).unchanged)
                           else (v.stored).new end) as s (cells)
   cross join lateral (select coalesce(
     s.cells[array_position((v.stored).columns, c.name)],
     (select to_jsonb(rowbell.percent_decode(split_part((event).key, '/', k.place::int)))
        from unnest((publication).key) with ordinality as k (name, place)
       where rowbell.column_noted(publication, k.name) = rowbell.column_noted(publication, c.name) limit 1),
     (select s.cells[f.place] from rowbell.values_find(v.stored, array[c.name]) f))) as x (value)
   where (event).op is distinct from case side.name when 'old' then 'create' else 'delete' end
   group by side.name;
end;

-- Writes a query for some links to these columns, each with its place. Constants tell the planner whether they are
-- frequent. Without `links`, it reads them from $1.
create or replace function rowbell.join_links_sql(relation oid, columns text[], links jsonb[]) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  types constant text[] := array(
    select format_type(rowbell.type_base(a.atttypid), -1)
      from unnest(columns) with ordinality as c (name, place)
      join pg_attribute a on a.attrelid = relation and a.attname = c.name order by c.place);
begin
  if links is null then
    return format('select u.place, %s from unnest($1::text[]) with ordinality as u (link, place) offset 0',
                  string_agg(format('(u.link::jsonb ->> %s)::%s', place - 1, types[place]), ', ' order by place))
      from generate_subscripts(types, 1) as place;
  end if;
  return 'values ' || string_agg(format('(%s::bigint, %s)', u.nth, v.items), ', ')
    from unnest(links) with ordinality as u (link, nth)
   cross join lateral (select string_agg(format('%L::%s', link ->> (place - 1), types[place]), ', ' order by place)
                         from generate_subscripts(types, 1) as place) as v (items);
end $$;

-- Opens the tables, and writes the query for the keys of the root's rows that some links of a node lead to, and for the
-- place of each one's link. It has a subquery for each table on the way up: jN has the links of node N, as the columns
-- l1, l2 and so on. $2 is the only scope to search, or NULL.
--   links  NULL: it goes link by link through $1, whatever the statistics say (docs/internals/decisions/0006).
--          Otherwise it returns the keys in their order, after the key $1[1] unless that is NULL.
create or replace function rowbell.join_parents_sql(
  reading rowbell.reading, publication rowbell.published, node int, links jsonb[])
returns text
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  sources constant rowbell.published[] := rowbell.join_lock(reading, publication);
  root    constant rowbell.published := sources[1];
  fence   constant text := case when links is null then ' offset 0' else '' end;
  source  rowbell.published;
  child   record;
  path    text;
  parents text;   -- FROM and WHERE for the rows that the child's links name
begin
  select * into child from rowbell.join_nodes(reading.tree) n where n.id = node;
  path := format('(%s) as j%s (place, %s)',
                 rowbell.join_links_sql((sources[node]).relation,
                                        rowbell.columns_to_read(sources[node], child.theirs), links),
                 node, rowbell.join_list_sql('l{place}', child.theirs));
  loop
    source := sources[child.parent];
    -- An expression also sees soft-deleted rows.
    source.soft_delete := case when child.parent = 1 or (reading.computed -> 'tables' @> jsonb_build_array(
      jsonb_build_object('name', (select c.relname from pg_class c where c.oid = source.relation)))) is not true
      then source.soft_delete end;
    parents := format('from %s as "rowbell$r" where %s and %s', source.relation,
                      rowbell.join_match_sql(rowbell.columns_to_read(source, child.ours), 'j' || child.id,
                                             child.theirs, child.type),
                      rowbell.row_alive_sql(source, rowbell.columns_to_read(source, child.ours)));
    exit when coalesce(child.parent, 1) = 1;   -- an unknown node has no parent
    select * into child from rowbell.join_nodes(reading.tree) n where n.id = child.parent;
    path := path || format(' cross join lateral (select %s %s) as j%s',
                           rowbell.join_list_sql('"rowbell$r".{name} as l{place}',
                                                 rowbell.columns_to_read(sources[child.id], child.theirs)),
                           parents || fence, child.id);
  end loop;
  return rowbell.fill($sql$
    select coalesce(array_agg(found.key), '{}') as keys, array_agg(found.place) as places from (
      select root.key, j{node}.place
        from {path}
       cross join lateral (
         select {key}, {key columns}
           {parents}
            and ($2::text is null or {scope} = $2::text){after}{fence}) as root (key, {key names})
       {order}limit {most}) as found$sql$,
    'node', node::text,
    'path', path,
    'key', rowbell.capture_key_sql(root.relation, root.key, '"rowbell$r"'),
    'key columns', rowbell.row_key_columns_sql(root),
    'parents', parents,
    'scope', rowbell.row_scope_sql(root),
    'after', case when links is not null then format(
      ' and (($1::text[])[1] is null or (%s) > (%s))', rowbell.row_key_columns_sql(root),
      rowbell.key_values_sql(root, '($1::text[])[1]')) end,
    'fence', fence,
    'key names', rowbell.join_list_sql('k{place}', root.key),
    'order', 'order by ' || case when links is not null then rowbell.join_list_sql('root.k{place}', root.key)
                            end || ' ',
    'most', rowbell.join_search_rows()::text);
end $$;

-- INTERNAL for dispatcher, operator.
-- Returns the keys of the root's rows that some links of a node lead to, and the place of each one's link. `more` is
-- true if the search is full, so that others may follow the last one. `keys` is NULL if a link does not fit the type of
-- its column.
create or replace function rowbell.join_parents(
  reading rowbell.reading, root rowbell.published, node int, links jsonb[], tenant text, after_key text,
  out keys text[], out places bigint[], out more boolean)
language plpgsql set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan as $$
begin
  -- Most changes have few parents. Only those that fill a search are sorted, so that the next can continue.
  if after_key is null then
    select * into keys, places
      from rowbell.documents_query(reading, root, '%s', links::text[], tenant, null, null, node)
      as (keys text[], places bigint[]);
  end if;
  if after_key is not null or cardinality(keys) = rowbell.join_search_rows() then
    execute rowbell.join_parents_sql(reading, root, node, links) into keys, places using array[after_key], tenant;
  end if;
  more := cardinality(keys) = rowbell.join_search_rows();
exception when data_exception then   -- the column had another type when the link was captured
  keys := null;
end $$;
