-- Reads the joined tables of an index. The rules of index_read.sql hold for each of them.
--
-- join_declare.sql stores a tree in settings.joined, as an array of nodes. The first is the root: the table whose rows are the documents.
--   id, parent    places in the array, from 1. A parent comes before its children.
--   name          of a published table
--   field         its member in the parent's object
--   columns       those that the document has
--   ours, theirs  the link: columns of the parent's table, and of this one
--   many          the field is an array
--   through       a join table: the array has the values of its only child

create or replace function rowbell.join_root(settings jsonb) returns text
language sql immutable
return settings -> 'joined' -> 0 ->> 'name';

-- The table with this name. If none is published, only the name is set.
create or replace function rowbell.join_table(table_name text) returns rowbell.published
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  p rowbell.published;
begin
  select * into p from rowbell.published_tables() o where o.name = table_name and o.tenant is null;
  p.name := table_name;
  return p;
end $$;

-- Each node's table, and the columns that joining reads of it, in the order of the nodes. No rows unless p is the root.
create or replace function rowbell.join_sources(p rowbell.published, settings jsonb) returns table (node int, source rowbell.published, reads text[])
language sql stable rows 5 set search_path = pg_catalog, pg_temp
begin atomic
  select t.id, case when t.name = (p).name then p else rowbell.join_table(t.name) end,
         array(select distinct c from rowbell.join_nodes(settings) n
                cross join unnest(case t.id when n.id then n.columns || n.theirs when n.parent then n.ours end) as c)
    from jsonb_to_recordset(settings -> 'joined') as t (id int, name text) where rowbell.join_root(settings) = (p).name order by t.id;
end;

-- Why a role may not read all that the documents of a table contain, or NULL if it may.
create or replace function rowbell.documents_denied(reader name, p rowbell.published, settings jsonb) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  denied text := rowbell.index_denied(reader, p, rowbell.index_columns(settings));
begin
  if denied is null and settings ? 'joined' then
    select case when (j.source).relation is null then rowbell.join_unreadable(j.node, j.source, j.reads, settings) else d end into denied
      from rowbell.join_sources(p, settings) j cross join rowbell.index_denied(reader, j.source, j.reads) as d where d is not null limit 1;
  end if;
  return denied;
end $$;

-- Why a node's table cannot be read, whatever the rights; NULL if it can. Other types than built-in ones would be compared by their owner's code.
create or replace function rowbell.join_unreadable(node int, source rowbell.published, reads text[], settings jsonb) returns text
language sql stable set search_path = pg_catalog, pg_temp
return case
  when (source).relation is null then format('the joined table %s is not published', (source).name)
  when cardinality((source).key) = 0 then format('the joined table %s has no key: publish it with --key', (source).name)
  else (select case when a.attname is null then format('table %s has no column %I: give the index its joins again', (source).relation, c)
                    else format('column %I of table %s has the type %s, but tables are joined only by built-in types that are no arrays',
                                c, (source).relation, a.atttypid::regtype) end
          from unnest(reads) as c left join pg_attribute a on a.attrelid = (source).relation and a.attname = c and a.attnum > 0
         where a.attname is null
            or (not rowbell.index_own_type(a.atttypid) or rowbell.index_element_type(a.atttypid) is not null)
               and exists (select from rowbell.join_nodes(settings) n where n.id = node and c = any (n.theirs) or n.parent = node and c = any (n.ours))
         limit 1) end;

-- Locks and checks the table of each node, and returns them. Queries must be made from this result: a second lookup could find another table
-- under the same name. settings.checked, which only verify_joined sets, has the tables that a caller has examined before.
create or replace function rowbell.join_lock(s rowbell.subscriptions, p rowbell.published) returns rowbell.published[]
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  reader  rowbell.subscriptions := s;
  sources rowbell.published[];
  j       record;
  fault   text;
begin
  for j in select * from rowbell.join_sources(p, s.settings) loop
    if (j.source).relation is not null then
      reader.settings := jsonb_build_object('columns', j.reads);
      perform rowbell.index_lock(reader, j.source);
    end if;
    fault := rowbell.join_unreadable(j.node, j.source, j.reads, s.settings);
    if fault is not null then
      raise exception '%', fault using errcode = 'invalid_table_definition';
    elsif (s.settings -> 'checked' ->> (j.node - 1))::oid <> (j.source).relation::oid then
      raise exception 'table % was replaced meanwhile', (j.source).name using errcode = 'serialization_failure';
    end if;
    sources := array_append(sources, j.source);
  end loop;
  return sources;
exception when insufficient_privilege then
  raise exception 'for a join, %', rowbell.index_problem(sqlstate, sqlerrm, j.source) using errcode = 'insufficient_privilege';
end $$;

-- Raises an error if a document has become too large. Queries call it for each joined row, so they stop before they have read a million.
create or replace function rowbell.join_fits(bytes bigint) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if bytes > rowbell.index_document_max_bytes() then
    raise exception 'with its joined rows, the row has more bytes than a document may have (%)', rowbell.index_document_max_bytes()
      using errcode = 'program_limit_exceeded';
  end if;
  return true;
end $$;

-- A comma-separated list with an item for each column. In the template, %1$I is its name and %2$s its place.
create or replace function rowbell.join_list_sql(template text, columns text[]) returns text
language sql stable
return (select string_agg(format(template, c.name, c.i), ', ' order by c.i) from unnest(columns) with ordinality as c (name, i));

-- The SQL expression for the object of a node's row, which has the alias "rowbell$r". Each level hides that alias of the level above, so it
-- first takes the link. A table with a scope gives only its rows of the document's scope, whatever the foreign keys allow.
create or replace function rowbell.join_object_sql(settings jsonb, sources rowbell.published[], node int) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  members text[];
  bytes   text;
  child   record;
  source  rowbell.published;
  rows    text;
  value   text;
begin
  select array_agg(format('%s as %I', rowbell.index_column_sql(a.atttypid, r.reference), a.attname)),
         string_agg(rowbell.index_bytes_sql(a.atttypid, r.reference), ' + ') filter (where a.attlen < 0)
    into members, bytes
    from rowbell.join_nodes(settings) n join pg_attribute a on a.attrelid = (sources[node]).relation and a.attname = any (n.columns)
   cross join format('"rowbell$r".%I', a.attname) as r (reference) where n.id = node;
  for child in select * from rowbell.join_nodes(settings) n where n.parent = node loop
    source := sources[child.id];
    rows := format('(select %s) as "rowbell$p" cross join lateral (select %s, %s from %s as "rowbell$r" where (%s) = (%s) and %s and %s %s) as o (value, %s)',
      rowbell.join_list_sql('"rowbell$r".%1$I as l%2$s', child.ours), rowbell.join_object_sql(settings, sources, child.id),
      rowbell.index_key_columns_sql(source), source.relation, rowbell.join_list_sql('"rowbell$r".%1$I', child.theirs),
      rowbell.join_list_sql('"rowbell$p".l%2$s', child.ours), rowbell.index_alive_sql(source),
      case when source.scope is null then 'true' else rowbell.index_scope_sql(source) || ' is not distinct from "rowbell$d".scope' end,
      case when child.many then 'offset 0' else 'limit 1' end, rowbell.join_list_sql('k%2$s', source.key));
    value := case when not child.many then format('(select o.value from %s)', rows) else format(
      '(select coalesce(jsonb_agg(w.value order by %s), ''[]'') from (select o.*, sum(octet_length(o.value::text)) over (rows unbounded preceding) as bytes '
      'from %s) as w where rowbell.join_fits(w.bytes) and w.value is not null)', rowbell.join_list_sql('w.k%2$s', source.key), rows) end;
    if settings -> 'joined' -> (node - 1) -> 'through' = 'true' then
      return value;
    end if;
    members := members || format('%s as %I', value, child.field);
  end loop;
  value := format('(select to_jsonb("rowbell$c") from (select %s) as "rowbell$c")', array_to_string(members, ', '));
  return case when bytes is null then value else format('case when rowbell.join_fits(%s) then %s end', bytes, value) end;
end $$;

-- The query of index_rows_sql, with the joined tables in its documents. It locks those tables. One statement reads them all, so a document
-- shows one moment.
create or replace function rowbell.index_documents_sql(s rowbell.subscriptions, p rowbell.published, source text) returns text
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  rows_sql constant text := rowbell.index_rows_sql(p, rowbell.index_columns(s.settings), source);
  sources  rowbell.published[];
begin
  if rowbell.join_root(s.settings) is distinct from p.name then
    return rows_sql;
  end if;
  sources := rowbell.join_lock(s, p);   -- a separate statement: see index_read_rows
  return format(
    'select "rowbell$d".i, "rowbell$d".key, "rowbell$d".scope, j.document, "rowbell$d".problem from (%s offset 0) as "rowbell$d" left join lateral ('
    'select w.document from (select "rowbell$d".document || %s as document from %s as "rowbell$r" '
    'where "rowbell$d".document is not null and (%s) = (%s) and %s = "rowbell$d".key limit 1) as w '
    'where rowbell.join_fits(octet_length(w.document::text))) as j on true',
    rows_sql, rowbell.join_object_sql(s.settings, sources, 1), source, rowbell.index_key_columns_sql(p),
    rowbell.index_key_values_sql(p, '"rowbell$d".key'), rowbell.capture_key_sql(p.relation, p.key, '"rowbell$r"'));
end $$;

-- The fields of a document in the order of their weights; NULL if all weigh the same.
create or replace function rowbell.index_fields(settings jsonb) returns text[]
language sql immutable
return case when settings ? 'columns'
            then rowbell.index_columns(settings) || array(select n.field from rowbell.join_nodes(settings) n where n.parent = 1 order by n.id) end;
