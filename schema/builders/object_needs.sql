-- What an object type needs its tables to capture. apply derives their options from that (apply/plan_derived.sql).

-- Returns all that a type needs of one table. `need` is one of:
--   net     net changes; `name` is NULL
--   value   a column's value under this name
--   link    a column by which a joined row is found. The key will do, and so will any name in include.
--   former  the same for a link of the root, and for a column that is read of a child. Without it, a later change
--           cannot be undone.
--   gate    the same for a column that a tracked type reads of a shared row. Without it, each update of that row makes
--           it read all the row's roots.
--   watch   an event for each change of a column: a link, the tenant's, one whose change `becomes` or `condition` looks
--           for, or one that is read of a child without net, which would not capture its values
create or replace function rowbell.object_needs(declared rowbell.object_types, publication rowbell.published)
returns table (need text, name text)
language plpgsql stable rows 5 set search_path = pg_catalog, pg_temp as $$
declare
  tree   constant jsonb := rowbell.object_tree(declared.settings);
  tenant constant text := (
    select rowbell.narrowing_column(publication, rowbell.object_scope_table(declared), declared.settings -> 'planned')
      from rowbell.join_nodes(tree) n
     where n.name = publication.name and n.id > coalesce((declared.settings -> 'scope_node')::int, 1) limit 1);
begin
  return query
    select unnest('{watch,link}'::text[]), c from rowbell.join_nodes(tree) n cross join unnest(n.theirs) as c
     where n.name = publication.name
    union
    select 'watch', unnest(n.ours) from rowbell.join_nodes(tree) n
     where tree -> 'joined' -> (n.parent - 1) ->> 'name' = publication.name
    union
    select 'watch', tenant where tenant is not null
    union
    select 'watch', rowbell.included_column(publication, c)::text
      from rowbell.condition_follows(rowbell.object_row_condition(declared)) as c
     where rowbell.join_root(tree) = publication.name and rowbell.object_takes(declared, 'update');
  if declared.source ? 'track' then
    return query
      select distinct 'gate', c
        from rowbell.join_nodes(tree) n left join rowbell.join_nodes(tree) m on m.parent = n.id
       -- A whole row gets no gate: its events would have to store every column.
       cross join unnest(n.columns || m.ours || array_remove(array[tenant], null) || array(
         select unnest(k.columns) from jsonb_array_elements(declared.settings #> '{computed,members}') as member
          cross join rowbell.compute_columns(member) k where k.relation = publication.relation)) as c
       where n.name = publication.name and not declared.settings -> 'children' @> to_jsonb(n.id)
         and c is distinct from publication.scope and n.name <> all (rowbell.whole_tables(tree));
    return;
  elsif rowbell.join_root(tree) = publication.name then
    return query
      select 'net', null
      union select 'value', unnest(rowbell.object_captured_columns(declared, publication))
      union select 'former', unnest(n.ours) from rowbell.join_nodes(tree) n where n.parent = 1;
  end if;
  return query
    select unnest('{former}' || case when not rowbell.published_is_net(publication) then '{watch}'::text[] end), c
      from rowbell.join_nodes(tree) n cross join unnest(rowbell.join_reads(tree, n.id) || tenant) as c
     where n.name = publication.name and n.id = any (rowbell.join_children(tree)) and c is not null
    union
    select 'net', null from rowbell.join_nodes(tree) n
     where n.name = publication.name and n.id = (declared.settings -> 'scope_node')::int;
end $$;

-- Returns the name that a table must add to its include for a need, or NULL if it need not or cannot.
create or replace function rowbell.need_lacked(written rowbell.published, need text, name text) returns text
language sql stable
return (select lacked
          from cast(case need when 'value' then name else rowbell.column_to_read(written, name) end as text) as lacked
         where need <> 'watch'
           and rowbell.included_column(written, lacked) is not null and lacked <> all (rowbell.included_names(written))
           and (need = 'value' or lacked <> all (
                  rowbell.columns_to_read(written, (written).key || rowbell.published_sources(written)))));

-- Says for each table which values it must capture as well, so that a type's events can be rewound.
create or replace function rowbell.object_unmet_needs(declared rowbell.object_types) returns setof text
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp as $$
begin
  return query
    select format('table %s does not include %s, so events would lack its rows after a later change: %s', p.name,
                  array_to_string(l.names, ', '), rowbell.table_option_advice(
                    p, 'include: [' || included || ']', '--include ' || replace(included, ', ', ',')))
      from (select distinct n ->> 'name'
              from jsonb_array_elements(rowbell.object_tree(declared.settings) -> 'joined') as n
             where rowbell.object_reads_rows(declared)) as t (name)
     cross join rowbell.published_named(t.name) p cross join lateral (
       select array_agg(distinct c) as names from rowbell.object_needs(declared, p) n
        cross join rowbell.need_lacked(p, n.need, n.name) as c where n.need = 'former' and c is not null) l
     cross join array_to_string(
       rowbell.published_include(rowbell.published_written(p), false) || l.names, ', ') as included
     where l.names is not null and p.capture = 'rows';
end $$;
