-- How a tracked type follows the rows that its expressions read. An item (compute/compute_reads.sql) is followed if its
-- equalities show that a join leads to all its rows. Where they are those of a foreign key, that join is derived: its
-- node has `derived`, and is not sent. For other items, the type needs a join with the member's name.

-- Returns the name of the joins that belong to a member.
create or replace function rowbell.track_join_name(member jsonb) returns text
language sql immutable
return case member ->> 'name' when 'rowbell_where' then 'where' else member ->> 'name' end;

-- Returns each item of a member, with each node that leads to all its rows, or else with NULL. The item 0 is `new`.
-- `planned` is as in published_planned.
create or replace function rowbell.track_item_nodes(
  member jsonb, tree jsonb, root rowbell.published, planned rowbell.published[])
returns table (item bigint, relation oid, node int)
language plpgsql stable rows 3 set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_column
begin
  return query
    with recursive items as materialized (
      select i.place, i.relation from rowbell.compute_items(member) i union all select 0, root.relation),
    equalities as materialized (select * from rowbell.compute_equalities(member, root, planned)),
    nodes as materialized (
      select n.id, n.parent, p.relation, rowbell.columns_to_read(p, n.theirs) as theirs, rowbell.columns_to_read(
               rowbell.published_planned(tree -> (n.parent - 1) ->> 'name', planned), n.ours) as ours
        from rowbell.join_nodes(jsonb_build_object('joined', tree)) n
       cross join rowbell.published_planned(n.name, planned) p where n.type is null),
    reached (place, node) as (
      select 0::bigint, 1
      union
      select i.place, n.id from reached r join nodes n on n.parent = r.node join items i on i.relation = n.relation
       where not exists (select * from unnest(n.ours, n.theirs)
                         except select e.ours, e.theirs from equalities e where (e.item, e.other) = (i.place, r.place)))
    select i.place, i.relation, r.node from items i left join reached r on r.place = i.place;
end $$;

-- Returns the node for one more item of a member that a foreign key leads to, or NULL. It hangs below the root or below
-- a derived node, because what is below a written join is sent.
create or replace function rowbell.track_next_link(
  member jsonb, tree jsonb, root rowbell.published, planned rowbell.published[])
returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return (
    with items as materialized (
      select i.item, i.relation, min(i.node) filter (where i.node = 1 or tree -> (i.node - 1) ? 'derived') as node
        from rowbell.track_item_nodes(member, tree, root, planned) i group by i.item, i.relation),
    equalities as materialized (select * from rowbell.compute_equalities(member, root, planned))
    select jsonb_strip_nulls(jsonb_build_object(
             'id', jsonb_array_length(tree) + 1, 'parent', above.node, 'name', goal.name, 'derived', true,
             'field', rowbell.track_join_name(member), 'columns', '[]'::jsonb, 'ours', l.ours, 'theirs', l.theirs,
             'many', l.many, 'child', case when not l.outward then true end))
      from items above cross join rowbell.join_links(above.relation) l
      join items i on i.relation = l.other and i.node is null
     cross join rowbell.published_planned(coalesce(
       (select min(p.name) from unnest(planned) p where p.relation = l.other), (rowbell.published_of(l.other)).name),
       planned) goal
     where above.node is not null and goal.relation = l.other
       and not exists (select * from unnest(l.ours, l.theirs)
                       except select e.ours, e.theirs from equalities e where (e.item, e.other) = (i.item, above.item))
       and not exists (select from pg_attribute a
                        where (a.attrelid = above.relation and a.attname = any (l.ours)
                               or a.attrelid = l.other and a.attname = any (l.theirs))
                          and not (rowbell.type_is_built_in(a.atttypid) and rowbell.type_element(a.atttypid) is null))
       -- A link that is not captured is a problem, which a type with a written join of that table must not get.
       and (l.theirs <@ rowbell.columns_to_read(goal, goal.key || rowbell.published_sources(goal))
            or goal.name in (select p.name from unnest(planned) p)
            or not exists (select from jsonb_array_elements(tree - 0) as n
                            where n ->> 'name' = goal.name and not n ? 'derived'))
     order by i.item, above.item, l.ours, l.theirs limit 1);
end $$;

-- Returns the tree of a tracked type with the links that its members lack.
create or replace function rowbell.track_linked_tree(
  settings jsonb, root rowbell.published, planned rowbell.published[])
returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  tree   jsonb := settings -> 'joined';
  member jsonb;
  missed bigint[];
  longer jsonb;
  node   jsonb;
begin
  for member in select jsonb_path_query(settings, '$.computed.members[*] ? (@.tables.size() > 0)') loop
    missed := array(select i.item from rowbell.track_item_nodes(member, tree, root, planned) i where i.node is null);
    continue when missed = '{}';
    longer := tree;
    loop
      node := rowbell.track_next_link(member, longer, root, planned);
      exit when node is null;
      longer := longer || node;
    end loop;
    if exists (select from rowbell.track_item_nodes(member, longer, root, planned) i
                where i.item = any (missed) and i.node is not null) then
      tree := longer;
    end if;
  end loop;
  return tree;
end $$;

-- True if setting a type's source again would derive another link.
create or replace function rowbell.track_lacks_link(declared rowbell.object_types) returns boolean
language sql stable
return (declared).source ? 'track' and (declared).settings -> 'joined' <> rowbell.track_linked_tree(
  (declared).settings, rowbell.published_named((declared).source ->> 'from'), '{}');

-- Says that a member's table is not followed, and what to do.
create or replace function rowbell.track_join_advice(member jsonb, relation oid) returns text
language sql stable
return (select case when p.name is null
                      then format('a change of table %s would make no event: publish it', c.relname)
                    else format('a change of table %s may make no event, because no foreign key shows which rows are '
                                'read: add a join with this name that leads to them, as in %s=%s.id. It is followed '
                                'and not sent', c.relname, rowbell.track_join_name(member), p.name) end
          from pg_class c cross join rowbell.published_of(c.oid) p where c.oid = track_join_advice.relation);

-- Returns a text for each table that a member of a tracked type reads and does not follow.
create or replace function rowbell.track_unfollowed(declared rowbell.object_types)
returns table (label text, detail text)
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp as $$
declare
  tree constant jsonb := declared.settings -> 'joined';
  root constant rowbell.published := rowbell.published_named(declared.source ->> 'from');
begin
  return query
    with recursive written (id, field) as (
      select n.id, n.field from rowbell.join_nodes(declared.settings) n
       where n.parent = 1 and not tree -> (n.id - 1) ? 'derived'
      union all
      select n.id, w.field from written w join rowbell.join_nodes(declared.settings) n on n.parent = w.id),
    joins as (select w.field, (rowbell.published_named(tree -> (w.id - 1) ->> 'name')).relation from written w)
    select rowbell.compute_label(m ->> 'name'),
           rowbell.compute_label(m ->> 'name') || ': ' || rowbell.track_join_advice(m, r)
      from jsonb_array_elements(declared.settings #> '{computed,members}') as m
     cross join jsonb_array_elements(m -> 'tables') as t cross join rowbell.compute_relation(t) as r
     where declared.source ? 'track' and root.relation is not null and r is not null
       and case when exists (select from joins j where j.relation = r and j.field = rowbell.track_join_name(m))
                  then false
                else (select bool_and(i.node is not null) from rowbell.track_item_nodes(m, tree, root, '{}') i
                       where i.relation = r and i.item > 0) is not true end;
end $$;
