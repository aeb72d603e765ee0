-- Lets an expression see the rows of its commit. Where its equalities follow a key or a join from the root
-- (tracking/track_links.sql), that join is derived for it, in settings.computed.joined. Such a join is read only to be
-- rewound, and its rows then stand for the table. Besides those of any join, its node has these members:
--   member, table  the computed member, and its table; no table if other rows of that are read too
--   path           of its rows in a document
--   fixed          the expression reads more of the table than these rows, or also soft-deleted ones, whose changes
--                  have no events. So nothing is undone, and the member is unknown if one of these rows has changed.
--   all            all its columns count. They are not captured, so only an insert can be undone.

-- Returns the node for one more item of a member whose column equals the key of another, although no foreign key says
-- so.
create or replace function rowbell.compute_next_child(
  member jsonb, tree jsonb, root rowbell.published, planned rowbell.published[])
returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return (
    with items as materialized (
      select i.item, min(i.node) as node, rowbell.published_planned(coalesce(
               (select min(p.name) from unnest(planned) p where p.relation = i.relation),
               (rowbell.published_of(i.relation)).name), planned) as source
        from rowbell.track_item_nodes(member, tree, root, planned) i group by i.item, i.relation)
    select jsonb_build_object('id', jsonb_array_length(tree) + 1, 'parent', above.node, 'name', (i.source).name,
                              'ours', array[e.ours], 'theirs', array[e.theirs], 'many', true,
                              'child', true, 'derived', true)
      from rowbell.compute_equalities(member, root, planned) e
      join items i on i.item = e.item and i.node is null join items above on above.item = e.other
     where above.node is not null and (above.source).key::text[] = array[e.ours] and (i.source).relation is not null
       and not exists (select from pg_attribute a
                        where (a.attrelid, a.attname) in (((i.source).relation, e.theirs),
                                                          ((above.source).relation, e.ours))
                          and not rowbell.type_is_usual(a.atttypid))
     order by e.item, e.other limit 1);
end $$;

-- Returns the node for one more table of a member that refers to the root or a child, whatever the member's conditions.
create or replace function rowbell.compute_next_table(member jsonb, tree jsonb, planned rowbell.published[])
returns jsonb
language sql stable
return (select jsonb_build_object('id', jsonb_array_length(tree) + 1, 'parent', above.id, 'name', goal.name,
                                  'ours', l.ours, 'theirs', l.theirs, 'many', true, 'child', true)
          from jsonb_build_object('joined', tree) as settings cross join rowbell.join_nodes(settings) above
         cross join rowbell.join_links((rowbell.published_planned(above.name, planned)).relation) l
         cross join rowbell.published_planned(coalesce(
           (select min(p.name) from unnest(planned) p where p.relation = l.other),
           (rowbell.published_of(l.other)).name),
           planned) goal
         where above.id = any (1 || rowbell.join_children(settings)) and not l.outward and goal.key <> '{}'
           and l.other in (select i.relation from rowbell.compute_items(member) i)
           and not tree @> jsonb_build_array(jsonb_build_object('name', goal.name))
           and not exists (select from pg_attribute a where a.attrelid = l.other and a.attname = any (l.theirs)
                                                        and not rowbell.type_is_usual(a.atttypid))
         order by above.id, goal.name, l.theirs limit 1);

-- Returns the settings of an untracked type with these joins.
create or replace function rowbell.compute_linked(settings jsonb, root rowbell.published, planned rowbell.published[])
returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  member  jsonb;
  tree    jsonb;
  node    jsonb;
  read    record;
  copies  jsonb[];   -- for each node of `tree`, its copy among `derived`
  derived jsonb := '[]'::jsonb;
  id      int;
begin
  for member in select jsonb_path_query(settings, '$.computed.members[*] ? (@.tables.size() > 0)') loop
    continue when not exists (
      select from jsonb_array_elements(member -> 'tables') as t cross join rowbell.compute_relation(t) as r
       where (rowbell.published_of(r)).id is not null or r in (select p.relation::oid from unnest(planned) p));
    member := member || jsonb_build_object('items', array(select to_jsonb(i) from rowbell.compute_items(member) i));
    member := member || jsonb_build_object('equalities', array(
      select to_jsonb(e) from rowbell.compute_equalities(member, root, planned) e));
    tree := (select jsonb_agg(n || '{"derived": true}') from jsonb_array_elements(settings -> 'joined') as n);
    loop
      node := coalesce(rowbell.track_next_link(member, tree, root, planned),
                       rowbell.compute_next_child(member, tree, root, planned),
                       rowbell.compute_next_table(member, tree, planned));
      exit when node is null;
      tree := tree || node;
    end loop;
    copies := array['{"id": 1, "path": "$"}'::jsonb];
    for read in
        with recursive items as (
          select i.relation, min(i.node) filter (where p.soft_delete is null or exists (
                   select from rowbell.compute_equalities(member, root, planned) e
                    where e.item = i.item and e.other is null
                      and e.theirs = rowbell.column_to_read(p, p.soft_delete))) as node
            from rowbell.track_item_nodes(member, tree, root, planned) i
            left join rowbell.published_planned(tree -> (i.node - 1) ->> 'name', planned) p on true
           where i.item > 0 group by i.item, i.relation),
        whole as (   -- the tables of which it reads only rows that these joins have
          select i.relation from items i group by i.relation
          having count(i.node) = count(*) and not exists (
                   select from pg_attribute a where a.attrelid = i.relation and a.attgenerated = 'v')),
        needed (id) as (
          select i.node from items i join whole using (relation)
          union select c from unnest(rowbell.join_children(jsonb_build_object('joined', tree))) as c
                 where (rowbell.published_planned(tree -> (c - 1) ->> 'name', planned)).relation
                       in (select i.relation from items i except table whole)
          union select (tree -> (n.id - 1) -> 'parent')::int from needed n where n.id > 1)
        select n.id, tree -> (n.id - 1) as node, p.key::text[], c.columns, c.relation in (table whole) as is_whole,
               c.relation
          from needed n cross join rowbell.published_planned(tree -> (n.id - 1) ->> 'name', planned) p
          left join rowbell.compute_columns(member) c on c.relation = p.relation
         where n.id > 1 order by n.id loop
      id := jsonb_array_length(settings -> 'joined') + jsonb_array_length(derived) + 1;
      node := copies[(read.node -> 'parent')::int];
      copies[read.id] := read.node - 'through' || jsonb_strip_nulls(jsonb_build_object(
        'id', id, 'parent', node -> 'id', 'field', 'rowbell$' || id, 'member', member -> 'name',
        'path', format('%s."rowbell$%s"', node ->> 'path', id),
        'table', (select c.relname from pg_class c where c.oid = read.relation and read.is_whole),
        'fixed', nullif(not read.is_whole, false),
        'columns', rowbell.index_distinct_keys(read.key || case when read.is_whole then read.columns end),
        'all', nullif(read.is_whole and read.columns is null, false)));
      derived := derived || copies[read.id];
    end loop;
  end loop;
  return case when derived = '[]' then settings else jsonb_set(settings, '{computed,joined}', derived) end;
end $$;

-- Returns the tree that a type rewinds today. Unless all links of its expressions are captured, it has none of them.
create or replace function rowbell.rewound_tree(settings jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return (
    select jsonb_build_object('joined', settings -> 'joined' || case when bool_and((
             p.relation is not null and p.capture = 'rows'
             and rowbell.columns_to_read(p, rowbell.call_texts(n, 'theirs'))
               <@ rowbell.columns_to_read(p, p.key || rowbell.published_sources(p))) is true)
           then jsonb_agg(case when not n ? 'all' then n else n || jsonb_build_object(
                  'columns', array_remove(rowbell.table_columns(p.relation), null)) end order by n -> 'id')
           else '[]' end)
      from jsonb_array_elements(settings #> '{computed,joined}') as n
     cross join rowbell.published_named(n ->> 'name') p);
end $$;

-- Returns compute_input.rows from a document that has these joins: for each member, the rows of each table, or else the
-- mark that they are not known.
create or replace function rowbell.compute_rows(tree jsonb, document jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return (
    with nodes as (select * from jsonb_to_recordset(tree -> 'joined')
                              as n (parent int, field text, member text, "table" text, path text))
    select jsonb_object_agg(m.member, case when m.is_known then (
             select jsonb_object_agg(t.name, t.rows)
               from (select n."table", coalesce(jsonb_agg(distinct r - array(select k.field from nodes k
                                                                              where k.member is not null))
                                                  filter (where jsonb_typeof(r) = 'object'), '[]')
                       from nodes n left join jsonb_path_query(document, (n.path || '[*]')::jsonpath) as r on true
                      where n.member = m.member and n."table" is not null group by 1) as t (name, rows))
           else rowbell.unknown_mark() end)
      from (select n.member,
                   bool_and(document ? n.field and not rowbell.has_unknown_mark(document -> n.field)) as is_known
              from nodes n where n.member is not null and n.parent = 1 group by n.member) m);
end $$;
