-- Reads the joined tables of a document. The rules of rows/table_open.sql hold for each of them.
--
-- join_tree.sql makes a tree. It is stored in settings.joined, as an array of nodes. The first node is the root: the
-- table whose rows are the documents. A node has these members:
--   id, parent    places in the array, from 1. A parent comes before its children.
--   name          the name of a published table
--   field         the node's member in the parent's object
--   columns       the table's columns that the document has
--   ours, theirs  the link: columns of the parent's table, and of this node's table
--   type          for a polymorphic link, the value of its type column. That column is the last of the side that
--                 refers, and has no counterpart on the other side.
--   child         true if this node's table refers to the parent's. Otherwise many parents may share its rows.
--   many          the field is an array
--   through       a join table: the array has the values of its only child
--   whole         all columns of its rows count, also at the root (whole_rows.sql)
--   derived       no path has asked for it (tracking/track_links.sql)

-- Returns the name of the root table, or NULL if the index has no joins.
create or replace function rowbell.join_root(settings jsonb) returns text
language sql immutable
return settings -> 'joined' -> 0 ->> 'name';

-- Returns the columns that the joins read from a node's table.
create or replace function rowbell.join_reads(settings jsonb, node int) returns text[]
language sql immutable
return array(select distinct c from rowbell.join_nodes(settings) n
              cross join unnest(case node when n.id then n.columns || n.theirs when n.parent then n.ours end) as c);

-- Returns the nodes whose changes are changes of the root: each table on the way refers to the one before it.
create or replace function rowbell.join_children(settings jsonb) returns int[]
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
begin
  return array(with recursive below (id) as (
                 select 1
                 union all
                 select n.id from below b join rowbell.join_nodes(settings) n on n.parent = b.id and n.child)
               select b.id from below b where b.id > 1 order by 1);
end $$;

-- Returns the value that stands for a row which is not known. An object omits the member that has it.
create or replace function rowbell.unknown_mark() returns jsonb
language sql immutable
return '{"rowbell$unknown": true}'::jsonb;

-- True if a value has that mark.
create or replace function rowbell.has_unknown_mark(value jsonb) returns boolean
language sql immutable
return value @? '$.**."rowbell$unknown"';

-- Returns what a tenant's document does with a node's row that has no tenant. It is `shown` if the row before refers to
-- it. As a child of the root or in an expression it is `unknown`, and else it is `hidden`.
create or replace function rowbell.join_without_tenant(tree jsonb, node int) returns text
language sql immutable
return case when tree -> 'joined' -> (node - 1) ? 'member' or node = any (rowbell.join_children(tree)) then 'unknown'
            when tree -> 'joined' -> (node - 1) ? 'child' then 'hidden' else 'shown' end;

-- Returns each node's table, and the columns that the joins read from it, in the order of the nodes. Returns no rows
-- unless the published table is the root.
create or replace function rowbell.join_sources(publication rowbell.published, settings jsonb)
returns table (node int, source rowbell.published, reads text[])
language plpgsql stable rows 5 set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan as $$
begin
  return query
  select t.id, case when t.name = publication.name then publication else rowbell.published_named(t.name) end,
         rowbell.join_reads(settings, t.id)
    from jsonb_to_recordset(settings -> 'joined') as t (id int, name text)
   where rowbell.join_root(settings) = publication.name
   order by t.id;
end $$;

-- Returns the reason why a role may not read all that the documents of a table contain, or NULL if it may.
create or replace function rowbell.documents_denied(reader name, publication rowbell.published, settings jsonb)
returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  denied text := rowbell.table_denied(reader, publication, rowbell.document_columns(settings, publication));
begin
  if denied is null and settings ? 'joined' then
    select case when (j.source).relation is null then rowbell.join_unreadable(j.node, j.source, j.reads, settings)
                else d end
      into denied
      from rowbell.join_sources(publication, settings) j cross join rowbell.table_denied(reader, j.source, j.reads) as d
     where d is not null limit 1;
  end if;
  return denied;
end $$;

-- INTERNAL for dispatcher, operator.
-- Returns the reason why a node's table cannot be read, whatever the rights, or NULL if it can. The columns of a link
-- must have built-in types, because other types would be compared by their owner's code.
create or replace function rowbell.join_unreadable(node int, source rowbell.published, reads text[], settings jsonb)
returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  narrowed constant text := settings -> 'joined' -> (node - 1) ->> 'narrowed';
  given    text;
  type_id  oid;
begin
  if source.relation is null then
    return format('the joined table %s is not published', source.name);
  elsif cardinality(source.key) = 0 then
    return format('the joined table %s has no key: add a primary key and run rowbell table set %1$s --unset key, '
                  'or publish it with unique columns as its key',
                  source.name);
  elsif narrowed is not null and source.scope is null and source.shared is not true
        and rowbell.narrowing_column(source, rowbell.join_root(settings)) is null then
    return rowbell.narrowing_lost(narrowed, source.relation);
  end if;
  -- One lookup settles the usual case.
  if cardinality(reads) = (select count(*) from pg_attribute a
                            where a.attrelid = source.relation and a.attname = any (reads::name[])
                              and rowbell.type_is_usual(a.atttypid)) then
    return null;
  end if;
  foreach given in array reads loop
    select a.atttypid into type_id from pg_attribute a
     where a.attrelid = source.relation and a.attname = rowbell.column_to_read(source, given) and a.attnum > 0;
    if not found then
      return format('table %s has no column %2$I: correct the join. If the column was renamed, include it as %2$I=NEW',
                    source.relation, given);
    end if;
    continue when rowbell.type_is_built_in(type_id) and rowbell.type_element(type_id) is null;
    if exists (select from rowbell.join_nodes(settings) n
                where n.id = node and given = any (n.theirs) or n.parent = node and given = any (n.ours)) then
      return format('column %I of table %s has the type %s, '
                    'but tables are joined only by built-in types that are no arrays',
                    given, source.relation, type_id::regtype);
    end if;
  end loop;
  return null;
end $$;

-- INTERNAL for dispatcher, operator.
-- Locks and checks the table of each node, and returns the tables. Queries must be made from this result: a second
-- lookup could find another table under the same name. A table with the tenant's column has that as its scope. `opened`
-- has the tables that the caller has just opened.
create or replace function rowbell.join_lock(
  reading rowbell.reading, publication rowbell.published, opened oid[] default '{}')
returns rowbell.published[]
language plpgsql set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan as $$
declare
  sources    rowbell.published[];
  node_table record;
  source     rowbell.published;
  problem      text;
begin
  for node_table in select * from rowbell.join_sources(publication, reading.tree) loop
    if (node_table.source).relation = any (opened) then
      perform rowbell.table_admit_columns(reading.owner, node_table.source, node_table.reads);
    elsif (node_table.source).relation is not null then
      perform rowbell.table_open(reading.owner, node_table.source, node_table.reads);
    end if;
    problem := rowbell.join_unreadable(node_table.node, node_table.source, node_table.reads, reading.tree);
    if problem is not null then
      raise exception '%', problem using errcode = 'invalid_table_definition';
    elsif reading.checked[node_table.node] <> (node_table.source).relation::oid then
      raise exception 'table % was replaced meanwhile', (node_table.source).name
        using errcode = 'serialization_failure';
    end if;
    source := rowbell.published_to_read(node_table.source);
    if node_table.node > coalesce(reading.scope_node, 1) then
      source.scope := coalesce(source.scope, rowbell.narrowing_column(
        source, (sources[coalesce(reading.scope_node, 1)]).name));
    end if;
    -- Its expression may also see soft-deleted rows.
    source.soft_delete := case when not reading.tree -> 'joined' -> (node_table.node - 1) ? 'fixed'
                               then source.soft_delete end;
    sources := array_append(sources, source);
  end loop;
  return sources;
exception when insufficient_privilege then
  raise exception 'for a join, %', rowbell.index_problem(sqlstate, sqlerrm, node_table.source)
    using errcode = 'insufficient_privilege';
end $$;

-- INTERNAL for dispatcher, operator.
-- Returns true, or raises 54R01 if a document has become too large. Queries call it for each joined row, so they
-- stop before they have read a million rows.
create or replace function rowbell.join_fits(bytes bigint) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if bytes > rowbell.index_document_max_bytes() then
    raise exception 'with its joined rows, the row has more bytes than a document may have (%)',
      rowbell.index_document_max_bytes() using errcode = '54R01';
  end if;
  return true;
end $$;

-- Writes that call, which is made only for a document that is too large.
create or replace function rowbell.join_fits_sql(bytes text) returns text
language sql stable
return format('(%1$s <= %2$s or rowbell.join_fits(%1$s))', bytes, rowbell.index_document_max_bytes());

-- INTERNAL for dispatcher, operator.
-- Returns a comma-separated list with an item for each column. In the template, {name} is the column's name and {place}
-- its place. For the columns {a,b}, the template `r.{name} as l{place}` gives `r.a as l1, r.b as l2`.
create or replace function rowbell.join_list_sql(template text, columns text[]) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  list text;
begin
  for place in 1 .. coalesce(cardinality(columns), 0) loop
    -- The name comes last, because a column may be called "{place}".
    list := concat(list || ', ',
                   replace(replace(template, '{place}', place::text), '{name}', quote_ident(columns[place])));
  end loop;
  return list;
end $$;

-- Writes the condition that these columns of a row equal a link, which `alias` has as l1, l2 and so on. `linked` names
-- the link's columns in their own table. The `type` of a polymorphic link completes the shorter side.
create or replace function rowbell.join_match_sql(columns text[], alias text, linked text[], type text) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return format('(%s%s) = (%s%s)',
                rowbell.join_list_sql('"rowbell$r".{name}', columns),
                case when cardinality(columns) < cardinality(linked) then format(', %L', type) end,
                rowbell.join_list_sql(alias || '.l{place}', linked),
                case when cardinality(linked) < cardinality(columns) then format(', %L', type) end);
end $$;

-- Writes a row's link to a node as l1, l2 and so on. is_given: the row is the root of former_document_sql.
create or replace function rowbell.join_links_given_sql(root rowbell.published, columns text[], is_given boolean)
returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return string_agg(format(case
           when is_given is not true then '"rowbell$r".%3$I'
           when a.attname <> all (root.key) then '($3::jsonb ->> %1$L)::%2$s'
           else 'rowbell.percent_decode(split_part($3::jsonb ->> ''rowbell_key'', ''/'', %4$s))::%2$s' end,
           c.name, format_type(rowbell.type_base(a.atttypid), -1), a.attname, array_position(root.key, a.attname))
           || ' as l' || c.place, ', ')
    from unnest(columns) with ordinality as c (name, place)
    join pg_attribute a on a.attrelid = root.relation and a.attname = rowbell.column_to_read(root, c.name);
end $$;

-- Writes the rows that a join had at an earlier commit: the `present` ones that have not changed, and the former ones
-- that the tree's `call` returns, unless its `guard` is false (builders/object_rewind.sql). Its `ways` has the node of
-- each way of the plan. Only a key and links get their types, which are built in. is_restored: the parent is a former
-- row, whose key another may have got (rewind/child_notes.sql).
create or replace function rowbell.join_former_sql(
  reading rowbell.reading, sources rowbell.published[], node int, matches text, alive text, present text,
  is_restored boolean)
returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  source constant rowbell.published := sources[node];
  joined constant jsonb := reading.tree -> 'joined' -> (node - 1);
  link   constant text := format(
    'array[%s]', rowbell.join_list_sql('"rowbell$p".l{place}::text', rowbell.call_texts(joined, 'ours')));
  ways   constant int[] := array_positions(rowbell.call_texts(reading.tree, 'ways'), node::text);
  way    constant text := format(case when node = any (rowbell.join_children(reading.tree)) then '"rowbell$d".ways[%s]'
                                      else '"rowbell$d".ways[case "rowbell$d".root when ''left'' then %s else %s end]'
                                 end, ways[1], coalesce(ways[2], 0));
  links  constant text[] := array(
    select unnest(rowbell.columns_to_read(source, case node when n.id then n.theirs when n.parent then n.ours end))
      from rowbell.join_nodes(reading.tree) n
    except select unnest(source.key::text[]));
begin
  return rowbell.fill($sql$(select c.* from (select) as one left join (
          select * from {call}("rowbell$d".plan, {way}, "rowbell$d".point, "rowbell$d".scope, {link},
                               array(select {key} from {table} as "rowbell$r" where {matches} and {alive})){guard}
        ) as c on true offset 0) as "rowbell$f" cross join lateral (
        select {mark}::jsonb{no key} where "rowbell$f".is_unknown
        union all ({present})
        union all select {value}, {key columns}
          from (select {key values}{links}, f.value from jsonb_each("rowbell$f".rows) as f)
            as "rowbell$r" ({names}, "rowbell$cells")
         where {matches}{limit})$sql$,
    'call', reading.tree ->> 'call',
    'way', way,
    'link', link,
    'guard', format(' where (%L or (%s).id = any ("rowbell$d".changed)) and ',
                    is_restored or joined -> 'parent' = '1' and not joined ? 'child', way)
             || (reading.tree ->> 'guard') || format('(%s, "rowbell$d".point, %s)', way, link),
    'key', rowbell.capture_key_sql(source.relation, source.key, '"rowbell$r"'),
    'table', source.relation::text,
    'matches', matches,
    'alive', alive,
    'mark', quote_literal(rowbell.unknown_mark()),
    'no key', repeat(', null', cardinality(source.key)),
    'present', present,
    'value', rowbell.join_object_sql(reading, sources, node, is_former => true),
    'key columns', rowbell.row_key_columns_sql(source),
    'key values', rowbell.key_values_sql(source, 'f.key'),
    'links', (select string_agg(format(', (f.value ->> %L)::%s', l.name,
                                       format_type(rowbell.type_base(a.atttypid), -1)), '' order by l.place)
                from unnest(links) with ordinality as l (name, place)
                join pg_attribute a on a.attrelid = source.relation and a.attname = l.name),
    'names', rowbell.join_list_sql('{name}', source.key::text[] || links),
    'limit', case when joined -> 'many' = 'false' then ' limit 1' end);
end $$;

-- INTERNAL for dispatcher, operator.
-- Returns the SQL expression for the object of a node's row, which has the alias "rowbell$r". A child's subquery uses
-- the same alias and so hides the parent's row. Therefore it first copies the parent's link to "rowbell$p". A table
-- with a scope gives no row of another tenant, whatever the foreign keys allow. Unless the tree `marks_unknown`, as for
-- an object, an unknown row is hidden.
-- is_former: the row is one of join_former_sql.
create or replace function rowbell.join_object_sql(
  reading rowbell.reading, sources rowbell.published[], node int, is_former boolean default false)
returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  columns constant text[] := rowbell.index_columns(reading.tree -> 'joined' -> (node - 1));
  members text[];
  bytes   text;
  child   record;
  source  rowbell.published;
  matches text;
  alive   text;
  rows    text;
  value   text;
  is_ours text;
  rule    text;
begin
  select m.members, m.bytes into members, bytes
    from rowbell.row_members(sources[node], columns) m;
  if is_former then
    bytes := null;
    members := array(
      select case when present = any ((sources[node]).key) then members[c.nth]
                  else format('%L, "rowbell$r"."rowbell$cells" -> %L', c.name, present) end
        from unnest(columns) with ordinality as c (name, nth)
       cross join rowbell.column_to_read(sources[node], c.name) as present);
  end if;
  if node = 1 and reading.links is not null and reading.links_given is not true then
    members := members || ('''rowbell_links'', '
                           || rowbell.json_object_sql((rowbell.row_members(sources[1], reading.links)).members));
  end if;
  if node = 1 and reading.inputs is not null then
    value := rowbell.json_object_sql((rowbell.row_members(sources[1], array(
      select coalesce(rowbell.included_column(sources[1], i), i)::text from unnest(reading.inputs) as i),
      reading.inputs)).members || array(   -- in JSON, a column with the value null looks like one that is NULL
      select format('''rowbell_not_null'', to_jsonb(array[%s])',
                    string_agg(format('case when "rowbell$r".%I is not null then %L end', present, i), ', '))
        from unnest(reading.inputs) as i cross join rowbell.included_column(sources[1], i) as present
       where rowbell.column_is_json(sources[1].relation, present)
      having count(*) > 0));
    members := members || case when reading.computes_by is null then '''rowbell_inputs'', ' || value else format(
      '''rowbell_computed'', %s(%L, %s, "rowbell$d".scope)', reading.computes_by, reading.computed, value) end;
  end if;
  for child in select * from rowbell.join_nodes(reading.tree) n where n.parent = node loop
    continue when child.id <= reading.scope_node or node = 1 and child.field <> all (reading.joins);
    source := sources[child.id];
    is_ours := case when source.scope is null then 'true'
                    else rowbell.row_scope_sql(source)
                         || ' is not distinct from nullif(split_part("rowbell$d".scope, chr(31), 1), '''')' end;
    rule := case when source.scope is not null then rowbell.join_without_tenant(reading.tree, child.id) end;
    value := rowbell.join_object_sql(reading, sources, child.id);
    if rule = 'unknown' then
      value := format('case when %s then %s else %L end', is_ours, value, rowbell.unknown_mark());
    end if;
    if rule = 'shown' or rule = 'unknown' and reading.tree ? 'marks_unknown' then
      is_ours := format('(%s or %s is null)', is_ours, rowbell.row_scope_sql(source));
    end if;
    matches := rowbell.join_match_sql(rowbell.columns_to_read(source, child.theirs), '"rowbell$p"', child.ours,
                                      child.type);
    alive := rowbell.row_alive_sql(source, rowbell.columns_to_read(source, child.theirs));
    -- `offset 0` keeps the child's subquery a lookup by the link of one parent.
    rows := format(
      'select %s, %s from %s as "rowbell$r" where %s and %s and %s %s',
      value, rowbell.row_key_columns_sql(source), source.relation, matches,
      alive || case when reading.links_given then format(
        ' and %s not in (select unnest("rowbell$f".keys))',
        rowbell.capture_key_sql(source.relation, source.key, '"rowbell$r"')) else '' end,
      is_ours, case when child.many then 'offset 0' when rule is null then 'limit 1'
                    else format('order by %s is null limit 1', rowbell.row_scope_sql(source)) end);
    rows := format(
      '(select %s) as "rowbell$p" cross join lateral %s as o (value, %s)',
      rowbell.join_links_given_sql(sources[node], child.ours, node = 1 and reading.links_given)
        || case when reading.links_given then ' offset 0' else '' end,   -- so that it is decoded once
      case when reading.links_given then rowbell.join_former_sql(reading, sources, child.id, matches, alive, rows,
                                                                     is_former)
           else '(' || rows || ')' end,
      rowbell.join_list_sql('k{place}', source.key));
    value := case when not child.many then format('(select o.value from %s)', rows) else format(
      '(select coalesce(jsonb_agg(w.value order by %s), ''[]'') '
      'from (select o.*, sum(octet_length(o.value::text)) over (rows unbounded preceding) as bytes from %s) as w '
      'where %s and w.value is not null)',
      rowbell.join_list_sql('w.k{place}', source.key), rows, rowbell.join_fits_sql('w.bytes')) end;
    if reading.tree -> 'joined' -> (node - 1) -> 'through' = 'true' then
      return value;
    end if;
    members := members || format('%L, %s', child.field, value);
  end loop;
  value := rowbell.json_object_sql(members);
  return case when bytes is null then value
              else format('case when %s then %s end', rowbell.join_fits_sql(bytes), value) end;
end $$;

-- Writes the scope that an object has: as in an event of its root, or of its last parent.
-- A parent that is missing or soft-deleted gives none. Returns NULL for an index.
create or replace function rowbell.join_scope_sql(
  reading rowbell.reading, root rowbell.published, sources rowbell.published[])
returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  node  record;
  scope text;
begin
  if reading.scope_node is not null then
    for node in select * from rowbell.join_nodes(reading.tree) n
                 where n.id <= reading.scope_node order by n.id desc loop
      scope := format(
        '(select %s from (select %s) as "rowbell$p", %s as "rowbell$r" where %s and %s limit 1)',
        coalesce(scope, rowbell.capture_scope_sql(sources[node.id], '"rowbell$r"')),
        rowbell.join_list_sql('"rowbell$r".{name} as l{place}',
                              rowbell.columns_to_read(sources[node.parent], node.ours)),
        (sources[node.id]).relation,
        rowbell.join_match_sql(rowbell.columns_to_read(sources[node.id], node.theirs), '"rowbell$p"', node.ours,
                               node.type),
        rowbell.row_alive_sql(sources[node.id]));
    end loop;
    return scope;
  end if;
  return case when reading.whole_scope and root.subscope is not null
              then rowbell.capture_scope_sql(rowbell.published_to_read(root), '"rowbell$r"') end;
end $$;

-- Returns the tables and columns that a document is read from today, each with its number and its name.
create or replace function rowbell.document_tables(publication rowbell.published, settings jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan as $$
begin
  return (
    select coalesce(jsonb_agg(jsonb_build_object(
             'relation', c.oid, 'schema', (select n.nspname from pg_namespace n where n.oid = c.relnamespace),
             'name', c.relname,
             'columns', (select jsonb_object_agg(a.attname, a.attnum) from pg_attribute a
                          where a.attrelid = c.oid and a.attnum > 0 and not a.attisdropped
                            and (t.reads is null and a.attgenerated in ('', 's') or a.attname = any (names))))
             order by t.node), '[]')
      from (select 0, publication, rowbell.document_columns(settings, publication)
            union all
            select j.* from rowbell.join_sources(publication, settings) j where settings ? 'joined'
           ) as t (node, source, reads)
     cross join lateral (select * from pg_class o where o.oid = (t.source).relation offset 0) c
     cross join rowbell.columns_to_read(t.source, t.reads || ((t.source).key || (t.source).scope)::text[]) as names);
end $$;
