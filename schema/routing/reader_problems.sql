-- Finds the problems of a subscription: what it asks for, and its tables can never give. rowbell.reader_problems is
-- the entry. It changes nothing, and neither the subscription nor its tables need be stored. problems/ says when a
-- problem is refused.
--
-- A `detail` does not name the subscription, so that doctor can merge equal ones. Nor does it name a column's type or
-- labels, because operators see it.

-- Returns the operations of a table that a subscription asks for and may get, whatever its scope.
create or replace function rowbell.subscribed_ops(target rowbell.subscriptions, publication rowbell.published)
returns text[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return array(
    select op from unnest('{create,update,delete}'::text[]) as op
     where exists (select from unnest(target.types) as p where rowbell.type_matches(p, publication.name || '.' || op))
       and case when target.kind = 'index' then publication.tenant is null and publication.key <> '{}'
                when publication.webhook then true
                else target.kind = 'worker' and not exists (
                  select from rowbell.event_types t
                   where t.type = publication.name || '.' || op and not rowbell.route_allowed(target, t)) end);
end $$;

-- True if a subscription also gets domain events of the application, whose scope and data can be anything.
create or replace function rowbell.gets_domain_events(target rowbell.subscriptions) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return exists (select from rowbell.event_types t
                  where case when t.published_id is null and not t.type ^@ 'rowbell.'
                             then rowbell.route_wanted(target, t) end);
end $$;

-- Finds the tables without a scope among those of a subscription that has one. A wide pattern such as * means the
-- tables that the tenant can get, so it is a problem only if there are none. issue.* may mean only the declared types
-- of that name.
create or replace function rowbell.scope_problems(target rowbell.subscriptions, tables rowbell.published[])
returns setof text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return query
  select format('it has a scope, so it gets no change of a table without one: %s',
                left(string_agg(p.name, ', ' order by p.name), 300))
    from unnest(tables) p
   where target.scope is not null and (p.scope, p.tenant) is null
     and (target.types && array[p.name || '.create', p.name || '.update', p.name || '.delete']
          or p.name || '.*' = any (target.types) and not exists (
            select from rowbell.event_types t
             where case when t.published_id is null and t.type ^@ (p.name || '.')
                        then rowbell.route_wanted(target, t) end)
          or (select not exists (select from unnest(tables) o where o.scope is not null or o.tenant is not null)
                 and not exists (select from rowbell.published o where o.tenant is not null)
                 and not rowbell.gets_domain_events(target)))
  having count(*) > 0;
end $$;

-- Finds the comparisons that suit none of a subscription's tables. One table with another JSON type is enough, unless
-- the condition may treat that table apart.
create or replace function rowbell.comparison_problems(
  target rowbell.subscriptions, tables rowbell.published[], reader name)
returns table (detail text, hint text)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return query
  select format('its condition has %s, but %s', c.written, coalesce(
           'whole arrays and objects cannot be compared ($.changed[*] == '
             || min(c.name) filter (where c.problem = 'whole') || ' finds a change)',
           format('table %s never has such a value there', min(p.name) filter (where c.problem is not null)))),
         (array_agg(c.hint order by p.name) filter (where c.problem is not null))[1]
    from unnest(tables) p cross join rowbell.table_comparison_problems(target, p, reader) c
   where c.of_column or not (select rowbell.gets_domain_events(target))
   group by c.written
  having bool_and(c.problem is not null)
      or bool_or(c.problem <> 'value') and target.condition::text !~ '[|][|]|[.]"table"';
end $$;

-- Finds the comparisons that need an event which the subscription's types leave out, such as $.old of a create. Under
-- a negation or beside an alternative, these do no harm.
create or replace function rowbell.operation_problems(target rowbell.subscriptions, tables rowbell.published[])
returns setof text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  ops constant text[] := array(select distinct unnest(rowbell.subscribed_ops(target, p)) from unnest(tables) p);
begin
  return query
  select distinct format('its condition has %s, which is true for no event of its types', c.written)
    from rowbell.condition_comparisons(target.condition) c
   where ops <> '{}' and target.condition::text !~ '[|][|]|![(]| is unknown' and not rowbell.gets_domain_events(target)
     and case when c.path ^@ '$."old"' then ops = '{create}'
              when c.path ^@ '$."new"' then ops = '{delete}'
              when c.path ^@ '$."changed"' then 'update' <> all (ops)
              when c.sign <> '==' or not c.other ^@ '"' then false
              when c.path = '$."op"' then
                c.other in ('"create"', '"update"', '"delete"') and btrim(c.other, '"') <> all (ops)
              when c.path = '$."table"' then c.other::jsonb #>> '{}' not in (select p.name from unnest(tables) p) end;
end $$;

-- Returns the included names whose change a condition looks for.
create or replace function rowbell.condition_follows(condition jsonpath) returns setof text
language sql stable
begin atomic
  select r.name from rowbell.condition_reads(condition) r where r.name is not null
   group by r.name having bool_or(r.side = 'changed') or count(distinct r.side) > 1;
end;

-- Returns the columns of a table whose every change a subscription needs: those that an index holds, and those whose
-- change a condition looks for. An object type that looks for no particular change needs all columns that it reads.
create or replace function rowbell.columns_followed(target rowbell.subscriptions, publication rowbell.published)
returns setof text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return query select unnest(n.columns) from rowbell.join_nodes(target.settings) n where n.name = publication.name;
  if 'update' <> all (rowbell.subscribed_ops(target, publication)) then
    return;
  elsif target.kind <> 'index' then
    return query select rowbell.included_column(publication, name)::text
                   from rowbell.condition_follows(target.condition) as name
                  where name = any (rowbell.included_names(publication));
    if not found and target.settings ? 'fields' then
      return query select jsonb_array_elements_text(target.settings -> 'columns')
                   union select rowbell.included_column(publication, r.name)::text
                           from rowbell.condition_reads(target.condition) r;
    end if;
  elsif target.settings ? 'columns' then
    return query select jsonb_array_elements_text(target.settings -> 'columns');
  else
    return query select c from unnest(coalesce(rowbell.columns_kept(target.settings, publication),
                                               rowbell.table_columns(publication.relation)::text[])) as c
                  where c is not null;
  end if;
end $$;

-- Returns the numbers of the columns that a generated column is made of, or NULL for another column. PostgreSQL 14
-- notes them for the column, and later versions for its expression.
create or replace function rowbell.column_inputs(attribute pg_attribute) returns int[]
language sql stable
return case when (attribute).attgenerated <> '' then array(
  select d.refobjsubid from pg_attrdef e
    join pg_depend d on (d.classid, d.objid, d.objsubid) in (('pg_attrdef'::regclass::oid, e.oid, 0),
                                                            ('pg_class'::regclass::oid, e.adrelid, e.adnum::int))
   where e.adrelid = (attribute).attrelid and e.adnum = (attribute).attnum
     and d.refclassid = 'pg_class'::regclass and d.refobjid = e.adrelid and d.refobjsubid not in (0, e.adnum)) end;

-- Returns the columns that a subscription follows, and that can change without an event.
create or replace function rowbell.columns_unwatched(target rowbell.subscriptions, publication rowbell.published)
returns setof name
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp as $$
declare
  watched int[];
begin
  if publication.watch is null or publication.capture <> 'rows' then
    return;
  end if;
  watched := array(select (rowbell.column_meant(publication, c)).attnum
                     from unnest(publication.watch || publication.key || publication.scope || publication.subscope
                                 || publication.soft_delete) as c);
  return query
    select distinct a.attname
      from rowbell.columns_followed(target, publication) as c cross join rowbell.column_meant(publication, c) a
     where a.attnum is not null and (a.attnum = any (watched) or rowbell.column_inputs(a) <@ watched) is not true;
end $$;

-- Returns the problem if there are such columns, or else NULL.
create or replace function rowbell.watch_problem(target rowbell.subscriptions, publication rowbell.published)
returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if publication.watch is null or publication.capture <> 'rows' then
    return null;
  elsif publication.watch = '{}' and rowbell.subscribed_ops(target, publication) = '{update}' then
    return format('table %s watches no column, so no update makes an event', publication.name);
  end if;
  return (select format('table %s does not watch %s, so %s misses an update of only that', publication.name,
                        string_agg(c, ', ' order by c),
                        case when target.settings ? 'fields' then 'the type'
                             when target.kind = 'index' then 'the index' else 'the condition' end)
            from rowbell.columns_unwatched(target, publication) as c having count(*) > 0);
end $$;

-- Finds what an index accepts and then fails on: a table without a key under a wide pattern, a joined virtual column.
create or replace function rowbell.index_table_problems(target rowbell.subscriptions, tables rowbell.published[])
returns table (detail text, hint text)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return query
  select format('table %s has no key, so the jobs of its changes fail', p.name), 'Give it one, or name other types.'
    from unnest(tables) p
   where p.key = '{}' and p.tenant is null and (target.scope is null or p.scope is not null)
     and rowbell.index_covers(target.types, p.name)
  union
  select problem, 'Make it STORED, or join other columns.'
    from rowbell.join_nodes(target.settings) n join unnest(tables) p on p.name = n.name
   cross join rowbell.table_computes(p, n.columns) as problem where problem is not null;
end $$;

-- Returns the problems of a subscription. `tables` has the publications that it gets or joins, with their `relation`,
-- and may have others. `rule` is doctor's name for it. `hint` is meant for the role `reader`.
create or replace function rowbell.reader_problems(
  target rowbell.subscriptions, tables rowbell.published[], reader name default null)
returns table (rule text, detail text, hint text)
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  visible    constant rowbell.published[] := array(
    select p from unnest(tables) p where (rowbell.scope_of(p.tenant::text) <> target.scope) is not true);
  subscribed constant rowbell.published[] := array(
    select p from unnest(visible) p where rowbell.subscribed_ops(target, p) <> '{}');
begin
  return query select 'table has no scope', f, 'Publish the table with a scope, or subscribe to all scopes.'
                 from rowbell.scope_problems(target, subscribed) as f;
  return query select distinct 'column is not watched', f, 'Add it to the table''s option watch.'
                 from unnest(visible) p cross join rowbell.watch_problem(target, p) as f where f is not null;
  return query select 'index cannot work', f.* from rowbell.index_table_problems(target, visible) f
                where target.kind = 'index';
  return query select * from rowbell.subscribed_object_problems(target, reader);
  if target.condition is not null and target.condition_aside is not true then
    return query select 'condition cannot match', f.* from rowbell.comparison_problems(target, subscribed, reader) f;
    return query select 'condition cannot match', f, null from rowbell.operation_problems(target, subscribed) as f;
  end if;
end $$;

-- Returns what the problems of a subscription depend on, besides its tables, its condition and the name of its scope.
create or replace function rowbell.reader_options(target rowbell.subscriptions) returns text
language sql stable
return row((target).kind, (target).owner, (target).chosen_by, (target).types, (target).scope is null,
           (target).condition_aside, (target).settings -> 'columns', (target).settings -> 'joined',
           (target).settings -> 'context')::text;

-- Returns the tables of a stored subscription, for reader_problems. Finding a relation is the slow part, so it is
-- done only where columns can matter.
create or replace function rowbell.reader_tables(target rowbell.subscriptions) returns rowbell.published[]
language plpgsql stable set search_path = pg_catalog, pg_temp set jit = off as $$
begin
  if target.kind <> 'index' and target.condition is null then
    return array(select p from rowbell.values_tables(target) p);
  end if;
  return array(select case when (p.include, p.watch) is null and not target.settings ? 'joined' then p
                           else (select t from rowbell.published_tables() t where t.id = p.id) end
                 from rowbell.values_tables(target) p);
end $$;
