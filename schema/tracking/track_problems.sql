-- Why a tracked type cannot work. Its object must depend only on rows whose changes make events.

-- Returns each table of a tracked type, with the present names of the columns that its objects depend on.
create or replace function rowbell.track_reads(settings jsonb, root rowbell.published)
returns table (source rowbell.published, columns text[])
language plpgsql stable rows 5 set search_path = pg_catalog, pg_temp as $$
begin
  return query
    with nodes as materialized (select * from rowbell.join_sources(root, settings)),
    computed as materialized (
      select c.* from jsonb_array_elements(settings #> '{computed,members}') as m
       cross join rowbell.compute_columns(m) c)
    select distinct on ((j.source).name) j.source, array(
             select unnest(rowbell.columns_to_read(k.source, k.reads)) from nodes k
              where (k.source).name = (j.source).name
             union
             select rowbell.included_column(root, c)::text
               from jsonb_array_elements_text(settings -> 'fields'
                                              || coalesce(settings #> '{computed,columns}', '[]')) as c
              where (j.source).name = root.name
             union
             select rowbell.narrowing_column(j.source, (select (k.source).name from nodes k
                                                         where k.node = coalesce((settings -> 'scope_node')::int, 1)))
              where (j.source).name <> root.name
             union
             select unnest(coalesce(c.columns, rowbell.table_columns(c.relation)::text[])) from computed c
              where c.relation = (j.source).relation
             except select null order by 1)
      from nodes j where (j.source).relation is not null order by (j.source).name;
end $$;

-- Returns an index that follows these columns of a table as a tracked type does. It is not stored.
create or replace function rowbell.track_reader(publication rowbell.published, columns text[])
returns rowbell.subscriptions
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  reader rowbell.subscriptions;
begin
  reader.kind := 'index';
  reader.types := array[publication.name || '.*'];
  reader.settings := jsonb_build_object('columns', columns, 'fields', columns);
  return reader;
end $$;

-- Returns the problem if a table's option watch leaves out some of these columns, or else NULL.
create or replace function rowbell.track_watch_problem(publication rowbell.published, columns text[]) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return rowbell.watch_problem(rowbell.track_reader(publication, columns), publication)
         || ': add that to the table''s option watch';
end $$;

-- Returns why the path of a type's `scope` does not lead to one tenant.
create or replace function rowbell.track_scope_problems(settings jsonb) returns setof text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return query
    select case
      when n.many or n.through then format('the scope must come from a parent, but a row of table %s has many of %s',
                                           below.name, n.name)
      when below.scope is not null and n.parent = 1
        then format('table %s has a scope of its own, so the type takes none', below.name)
      when below.scope is not null then format('table %s has a scope of its own: end the path there', below.name)
      when n.columns <> '{}' and rowbell.included_column(p, n.columns[1]) is not null
           and rowbell.column_to_read(p, p.scope) is distinct from rowbell.column_to_read(p, n.columns[1])
        then format('%I is not the scope of table %s: %s', n.columns[1], p.name,
                    rowbell.table_option_advice(p, 'scope: ' || n.columns[1], '--scope ' || n.columns[1])) end
      from rowbell.join_nodes(settings) n cross join rowbell.published_named(n.name) p
     cross join rowbell.published_named(settings -> 'joined' -> (n.parent - 1) ->> 'name') below
     where n.id <= (settings -> 'scope_node')::int;
end $$;

-- Returns why an expression could change while no joined row does, or NULL. compute_examine refuses chance.
create or replace function rowbell.track_expression_problem(member jsonb, settings jsonb) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return coalesce(
    (select min(case
       when w.name = 'old' and w.after = '.' then 'a tracked object has no `old`: its updates have `previous`'
       when w.name in ('now', 'age') and w.after = '('
            or lower(w.token) ~ '^(current_(date|time|timestamp)|localtime(stamp)?)$' and w.before <> '.'
         then format('a tracked object must not depend on the clock, as %s does: send the time itself', w.name)
       when lower(w.token) ~ '^'' *(now|today|tomorrow|yesterday) *''$' and w.cast_to <> 'text'
         then format('a tracked object must not depend on the clock. If %1$s is only a text, write %1$s::text', w.token)
       end)
       from (select k.*, lag(k.token, 1, '') over o as before, lead(k.token) over o as after,
                    lower(lead(k.token, 3, '') over o) as cast_to
               from rowbell.compute_tokens(member ->> 'text') k window o as (order by k.place)) w),
    (select rowbell.track_join_advice(member, rowbell.compute_relation(t))
       from jsonb_array_elements(member -> 'tables') as t
      where not exists (select from rowbell.join_nodes(settings) n
                         where (rowbell.published_named(n.name)).relation = rowbell.compute_relation(t)) limit 1));
end $$;

-- Returns the reasons why a tracked type cannot work, besides those that all object types can have.
-- Some elements are NULL.
create or replace function rowbell.track_problems(declared rowbell.object_types, root rowbell.published) returns text[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return array(
    select rowbell.column_absence(root.relation, c)
      from unnest(rowbell.object_captured_columns(declared, root)) as c
     where rowbell.included_column(root, c) is null
    union all
    select coalesce(case when (r.source).key = '{}' or (r.source).capture <> 'rows'
                         then rowbell.object_table_problem(r.source, '{}') end,
                    case when (r.source).watch is not null
                              and (r.source).name = any (rowbell.whole_tables(declared.settings))
                         then format('the type follows whole rows of table %s, which watches only some columns: %s',
                                     (r.source).name,
                                     rowbell.table_option_advice(r.source, 'watch: null', '--unset watch')) end,
                    rowbell.track_watch_problem(r.source, r.columns))
      from rowbell.track_reads(declared.settings, root) r
    union all
    select rowbell.track_scope_problems(declared.settings)
    union all
    select rowbell.track_choice_problem(declared)
    union all
    select rowbell.compute_label(m ->> 'name') || ': ' || rowbell.track_expression_problem(m, declared.settings)
      from jsonb_array_elements(declared.settings #> '{computed,members}') as m);
end $$;

-- Returns the problem if the condition of a tracked type, or its `becomes`, asks for what a difference does not have.
create or replace function rowbell.track_choice_problem(declared rowbell.object_types) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return coalesce(
    (select format('a difference has no field %s: it has key, op, old, new and changed', m[1])
       from regexp_match(declared.source ->> 'condition',
                         '(?:^|[ (])[$][.]"(table|version|omitted|context|traceparent)"') as m where m is not null),
    (select format('the object has no field %I, which `condition` or `becomes` needs: add it to `columns`. '
                   'To send only some rows, use the `where` of `track`', r.name)
       from rowbell.condition_reads(rowbell.object_condition(declared)) r
      where r.name <> all (rowbell.object_all_members(declared)) and r.name is not null limit 1));
end $$;
