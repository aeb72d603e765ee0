-- Finds the reasons why the joins of an index or an object type cannot work.

-- Returns why the two sides of a node's link cannot be compared, or NULL if they can. Without a foreign key, nothing
-- else checks that. Types that are not built in are left to join_unreadable.
create or replace function rowbell.join_mismatch(
  parent rowbell.published, ours text[], source rowbell.published, theirs text[], type text)
returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  pair record;
begin
  for pair in
      select string_agg(case when s.name is null then quote_literal(type)
                             else 'null::' || format_type(rowbell.type_base(a.atttypid), -1) end, ' = ') as test,
             string_agg(case when s.name is null then format('the value %L', type)
                             else format('%s.%I (%s)', (s.side).name, s.name, a.atttypid::regtype) end,
                        ' and ' order by s.place) as shown
        from unnest(ours, theirs) with ordinality as l (our, their, i)
       cross join lateral (values (1, parent, l.our), (2, source, l.their)) as s (place, side, name)
        left join pg_attribute a
          on a.attrelid = (s.side).relation and a.attname = rowbell.column_to_read(s.side, s.name)
       group by l.i having bool_and(s.name is null or rowbell.type_is_built_in(a.atttypid) is true) loop
    execute 'select ' || pair.test;
  end loop;
  return null;
exception when undefined_function or ambiguous_function or data_exception then
  return format('%s cannot be compared: both sides of a join need the same kind of type', pair.shown);
end $$;

-- INTERNAL for operator.
-- Returns the reason why a document's joins cannot work, or cannot find the parents of each change. Returns NULL if
-- the joins are usable. For the tables in `managed`, it advises a change of their file instead of a command.
create or replace function rowbell.join_unusable(
  publication rowbell.published, settings jsonb, managed rowbell.managed[]) returns text
language sql stable set search_path = pg_catalog, pg_temp
begin atomic
  with sources as materialized (select j.* from rowbell.join_sources(publication, settings) j)
  select f.problem
    from sources j left join rowbell.join_nodes(settings) n on n.id = j.node
    left join unnest(managed) e on e.published_id = (j.source).id
   cross join lateral (select array(
     select unnest(rowbell.columns_to_read(j.source, n.theirs))
     except select unnest(rowbell.columns_to_read(j.source, (j.source).key || rowbell.published_sources(j.source)))
      order by 1)) as lacks (columns)
   cross join lateral (select coalesce(
     rowbell.join_unreadable(j.node, j.source, j.reads, settings),
     (select rowbell.join_mismatch(above.source, n.ours, j.source, n.theirs, n.type)
        from sources above where above.node = n.parent),
     -- Only PostgreSQL 18 has the column conperiod.
     (select format('the foreign key %I has a PERIOD, but tables are joined only by equal values: '
                    'copy the columns into table %s instead', c.conname, (above.source).name)
        from sources above
        join pg_constraint c on (c.conrelid, c.confrelid) in (((above.source).relation, (j.source).relation),
                                                              ((j.source).relation, (above.source).relation))
       where above.node = n.parent and to_jsonb(c) -> 'conperiod' = 'true'
         and rowbell.columns_to_read(j.source, n.theirs) = array(
               select (rowbell.table_columns((j.source).relation))[k]::text
                 from unnest(case c.confrelid when (j.source).relation then c.confkey else c.conkey end) as k)
       limit 1),
     case when (j.source).scope is not null and (publication).scope is null and not settings ? 'scope_node'
          then format('table %s has a scope and %s has none, so a document would mix the rows of tenants',
                      (j.source).name, (publication).name) end,
     case when lacks.columns <> '{}' and (j.source).capture = 'rows'
          then format('the events of table %s do not tell which parent a row had: '
                      || case when e.file is null then 'run rowbell table set %s --include %s'
                              else 'in rowbell.yaml (name: %4$L), give table %2$s `include: [%3$s]`' end,
                      (j.source).name, (j.source).relation,
                      array_to_string(rowbell.published_include(j.source, false) || lacks.columns, ','), e.file) end,
     (select format('table %s does not watch its column %I, by which it is joined', (j.source).name, c)
        from rowbell.join_nodes(settings) m
       cross join unnest(case j.node when m.id then m.theirs when m.parent then m.ours end) as c
       where (j.source).watch is not null and (j.source).capture = 'rows'
         and (rowbell.column_to_read(j.source, c)
              = any (rowbell.columns_to_read(j.source, (j.source).watch || (j.source).key || (j.source).scope
                                                       || (j.source).subscope))) is not true
       limit 1),
     (select format('the field %1$s is also a column of table %2$s: name the join, as in other=%1$s',
                    m.field, (j.source).name)
        from rowbell.join_nodes(settings) m
       where m.parent = j.node and m.field = any (rowbell.table_columns((j.source).relation))
         and coalesce(m.field = any (coalesce(n.columns, rowbell.index_columns(settings))), true)
       limit 1))) as f (problem)
   where f.problem is not null order by j.node limit 1;
end;
