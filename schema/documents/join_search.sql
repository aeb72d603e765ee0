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

-- Writes some links to these columns as a VALUES list. Constants tell the planner whether the links are frequent.
create or replace function rowbell.join_links_sql(relation oid, columns text[], links jsonb[]) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  types constant text[] := array(
    select format_type(rowbell.type_base(a.atttypid), -1)
      from unnest(columns) with ordinality as c (name, place)
      join pg_attribute a on a.attrelid = relation and a.attname = c.name order by c.place);
begin
  return 'values ' || string_agg('(' || v.items || ')', ', ')
    from unnest(links) as link
   cross join lateral (select string_agg(format('%L::%s', link ->> (place - 1), types[place]), ', ' order by place)
                         from generate_subscripts(types, 1) as place) as v (items);
end $$;

-- Writes the query for the keys of the root's rows that some links of a node lead to. It has a subquery for each table
-- on the way up: jN has the links of node N, as the columns l1, l2 and so on.
--   sorted  true: in the order of the keys. False: link by link, whatever the statistics say
--           (docs/internals/decisions/0006)
--   $1      the only scope to search, or NULL
--   $2      the key to begin after, or NULL
create or replace function rowbell.join_parents_sql(
  settings jsonb, sources rowbell.published[], node int, links jsonb[], sorted boolean)
returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  root    constant rowbell.published := sources[1];
  fence   constant text := case when sorted then '' else ' offset 0' end;
  child   record;
  path    text;
  parents text;   -- FROM and WHERE for the rows that the child's links name
begin
  select * into child from rowbell.join_nodes(settings) n where n.id = node;
  path := format('(%s) as j%s (%s)',
                 rowbell.join_links_sql((sources[node]).relation,
                                        rowbell.columns_to_read(sources[node], child.theirs), links),
                 node, rowbell.join_list_sql('l{place}', child.theirs));
  loop
    parents := format('from %s as "rowbell$r" where %s', (sources[child.parent]).relation,
                      rowbell.join_match_sql(rowbell.columns_to_read(sources[child.parent], child.ours),
                                             'j' || child.id, child.theirs, child.type));
    exit when coalesce(child.parent, 1) = 1;   -- an unknown node has no parent
    select * into child from rowbell.join_nodes(settings) n where n.id = child.parent;
    path := path || format(' cross join lateral (select %s %s) as j%s',
                           rowbell.join_list_sql('"rowbell$r".{name} as l{place}',
                                                 rowbell.columns_to_read(sources[child.id], child.theirs)),
                           parents || fence, child.id);
  end loop;
  return rowbell.fill($sql$
    select array(
      select root.key
        from {path}
       cross join lateral (
         select {key}, {key columns}
           {parents} and {alive}
            and ($1::text is null or {scope} = $1::text)
            and ($2::text is null or ({key columns}) > ({after})){fence}) as root (key, {key names})
       {order}limit {most})$sql$,
    'path', path,
    'key', rowbell.capture_key_sql(root.relation, root.key, '"rowbell$r"'),
    'key columns', rowbell.row_key_columns_sql(root),
    'parents', parents,
    'alive', rowbell.row_alive_sql(root),
    'scope', rowbell.row_scope_sql(root),
    'after', rowbell.key_values_sql(root, '$2::text'),
    'fence', fence,
    'key names', rowbell.join_list_sql('k{place}', root.key),
    'order', case when sorted then format('order by %s ', rowbell.join_list_sql('root.k{place}', root.key)) end,
    'most', rowbell.join_search_rows()::text);
end $$;

-- INTERNAL for dispatcher, operator.
-- Returns the keys of the root's rows that some links of a node lead to. `more` is true if the search is full, so
-- that others may follow the last one. `keys` is NULL if a link does not fit the type of its column.
create or replace function rowbell.join_parents(
  tree jsonb, sources rowbell.published[], node int, links jsonb[], tenant text, after_key text,
  out keys text[], out more boolean)
language plpgsql set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan as $$
begin
  -- Most changes have few parents. Only those that fill a search are sorted, so that the next can continue.
  if after_key is null then
    execute rowbell.join_parents_sql(tree, sources, node, links, sorted => false)
      into keys using tenant, after_key;
  end if;
  if after_key is not null or cardinality(keys) = rowbell.join_search_rows() then
    execute rowbell.join_parents_sql(tree, sources, node, links, sorted => true)
      into keys using tenant, after_key;
  end if;
  more := cardinality(keys) = rowbell.join_search_rows();
exception when data_exception then   -- the column had another type when the link was captured
  keys := null;
end $$;
