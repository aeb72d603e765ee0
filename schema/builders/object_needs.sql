-- What an object type needs its tables to capture. apply derives their options from that (apply/plan_derived.sql).

-- Returns all that a type needs of one table. `need` is one of:
--   net        net changes; `name` is NULL
--   value      a column's value under this name
--   link       a column by which a joined row is found. The key will do, and so will any name in include.
--   root link  the same for a column by which the root refers to a row. Without it, a join follows the present link.
--   former     the same for a column that is read of a child. Without it, a later change makes the join unknown.
--   gate       the same for a column that a tracked type reads of a shared row. Without it, each update of that row
--              makes it read all the row's roots.
--   watch      an event for each change of a column: a link, one whose change `becomes` or `condition` looks for, or
--              one that is read of a child without net, which would not capture its values
create or replace function rowbell.object_needs(declared rowbell.object_types, publication rowbell.published)
returns table (need text, name text)
language plpgsql stable rows 5 set search_path = pg_catalog, pg_temp as $$
begin
  return query
    select 'watch', unnest(n.theirs) from rowbell.join_nodes(declared.settings) n where n.name = publication.name
    union
    select 'watch', unnest(n.ours) from rowbell.join_nodes(declared.settings) n
     where declared.settings -> 'joined' -> (n.parent - 1) ->> 'name' = publication.name
    union
    select 'watch', rowbell.included_column(publication, c)::text
      from rowbell.condition_follows(rowbell.object_row_condition(declared)) as c
     where rowbell.join_root(declared.settings) = publication.name and rowbell.object_takes(declared, 'update');
  if declared.settings ? 'unsent' then   -- it is tracked
    return query
      select 'link', unnest(n.theirs) from rowbell.join_nodes(declared.settings) n where n.name = publication.name
      union
      select 'gate', c
        from rowbell.join_nodes(declared.settings) n
        left join rowbell.join_nodes(declared.settings) m on m.parent = n.id
       -- A whole row gets no gate: its events would have to store every column.
       cross join unnest(n.columns || m.ours || array(
         select unnest(k.columns) from jsonb_array_elements(declared.settings #> '{computed,members}') as member
          cross join rowbell.compute_columns(member) k where k.relation = publication.relation)) as c
       where n.name = publication.name and not declared.settings -> 'children' @> to_jsonb(n.id)
         and c is distinct from publication.scope and n.name <> all (rowbell.whole_tables(declared.settings));
    return;
  elsif rowbell.join_root(declared.settings) = publication.name then
    return query
      select 'net', null
      union select 'value', unnest(rowbell.object_captured_columns(declared, publication))
      union select 'root link', unnest(n.ours) from rowbell.join_nodes(declared.settings) n where n.parent = 1;
  end if;
  return query
    select 'link', unnest(n.theirs) from rowbell.join_nodes(declared.settings) n where n.name = publication.name
    union
    select unnest('{former}' || case when not rowbell.published_is_net(publication) then '{watch}'::text[] end), c
      from rowbell.join_nodes(declared.settings) n cross join unnest(rowbell.join_reads(declared.settings, n.id)) as c
     where n.name = publication.name and declared.settings -> 'children' @> to_jsonb(n.id)
       and rowbell.object_rewinds(declared)
    union
    select 'net', null from rowbell.join_nodes(declared.settings) n
     where n.name = publication.name and n.id = (declared.settings -> 'scope_node')::int;
end $$;
