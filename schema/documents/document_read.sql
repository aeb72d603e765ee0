-- Reads documents by their keys, with the rights of the current user. One statement has a row with its joined rows, so
-- a document comes from one snapshot. rows/table_open.sql makes the reads safe.

-- Returns each key once, in the order in which they first appear. So the oldest jobs are the last to be postponed.
create or replace function rowbell.index_distinct_keys(keys text[]) returns text[]
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
begin
  return array(select k.key from unnest(keys) with ordinality as k (key, place) group by k.key order by min(k.place));
end $$;

-- INTERNAL for dispatcher, operator.
-- The message for a table that cannot be read, with a remedy if one is known.
create or replace function rowbell.index_problem(state text, message text, p rowbell.published) returns text
language sql stable
return case when state = '42501' and message like 'permission denied for %'
              then format('%s: grant select on %s to %I', message, p.relation::regclass, current_user)
            when state = '42703'
              then format('%s: the document needs a column that table %s does not have', message,
                          p.relation::regclass)
            else message end;

-- Opens the tables of a reading, and writes the query for the row whose key is the expression `asked`. It has no result
-- if the row is deleted. The key must also be spelt as the row's: 1.50 equals 1.5, but is another document.
--   scope     the row's, or its parent's
--   bytes     of its columns; where possible, they are counted before the values are fetched
--   document  NULL if these are too many. The digest of whole rows is its member rowbell_digest.
-- With the expression `tenant`, it finds only the rows of that scope, unless its value is NULL.
create or replace function rowbell.document_sql(
  reading rowbell.reading, publication rowbell.published, asked text, tenant text default null)
returns text
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  table_sql constant text := rowbell.table_open(reading.owner, publication, reading.columns);
  sources   rowbell.published[];
  joins     text;
  own       record;
begin
  if rowbell.join_root(reading.tree) = publication.name then
    sources := rowbell.join_lock(reading, publication, opened => array[publication.relation::oid]);
    joins := rowbell.join_object_sql(reading, sources, 1);
    if rowbell.has_whole_rows(reading.tree) then
      joins := format($sql$%s || jsonb_build_object('rowbell_digest', encode(%s, 'hex'))$sql$,
                      joins, rowbell.whole_digest_sql(reading, sources, 1));
    end if;
  end if;
  publication := rowbell.published_to_read(publication);
  own := rowbell.row_members(
    publication, coalesce(reading.columns, array_remove(rowbell.table_columns(publication.relation), null)::text[]),
    reading.names);
  -- `offset 0` has the size computed once.
  return rowbell.fill($sql$
        select "rowbell$d".scope, "rowbell$d".bytes,
               case when "rowbell$d".bytes <= {most bytes} then {members} end as document
          from {table} as "rowbell$r"
         cross join lateral (select {scope} as scope, {bytes} as bytes offset 0) as "rowbell$d"
         where ({key columns}) = ({key values}) and {key} = {asked} and {alive}{tenant}
         limit 1$sql$,
    'most bytes', rowbell.index_document_max_bytes()::text,
    'scope', coalesce(rowbell.join_scope_sql(reading, publication, sources), rowbell.row_scope_sql(publication)),
    'members', concat_ws(' || ', case when own.members is not null or joins is null
                                      then rowbell.json_object_sql(own.members) end, joins),
    'table', table_sql,
    'bytes', coalesce(own.bytes, '0::bigint'),
    'key columns', rowbell.row_key_columns_sql(publication),
    'key values', rowbell.key_values_sql(publication, asked),
    'key', rowbell.capture_key_sql(publication.relation, publication.key, '"rowbell$r"'),
    'asked', asked,
    'alive', rowbell.row_alive_sql(publication),
    'tenant', ' and (' || tenant || ' is null or "rowbell$d".scope = ' || tenant || ')');
end $$;

-- The same for the joins that a root had at an earlier commit. The object $3 has its links, and what
-- builders/object_rewind.sql adds. The document's member rowbell_root is the object_change.root_state of a root that is
-- not present.
create or replace function rowbell.former_document_sql(reading rowbell.reading, publication rowbell.published)
returns text
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  sources constant rowbell.published[] := rowbell.join_lock(reading, publication);
begin
  return rowbell.fill($sql$
        select "rowbell$d".scope, 0::bigint as bytes,
               {joins} || jsonb_build_object('rowbell_root', "rowbell$d".root) as document
          from (select g.*, (g.plan).ways, {changed} as changed,
                       case when (g.point).has_left then 'left' else coalesce((
                         select case when {scope} is distinct from g.scope then 'left' when {alive} then 'again'
                                     else 'hidden' end
                           from {table} as "rowbell$r" where ({key columns}) = ({key values})), '{missing}') end as root
                  from (select $3::jsonb ->> 'rowbell_scope' as scope,
                               ($3::jsonb ->> 'rowbell_plan')::rowbell.object_plan as plan,
                               ($3::jsonb ->> 'rowbell_point')::rowbell.rewind_point as point offset 0) g
                offset 0) as "rowbell$d"$sql$,
    'joins', rowbell.join_object_sql(reading, sources, 1),
    'changed', coalesce(reading.tree ->> 'changed' || '((g.plan).ways, g.point)', 'null'),
    'scope', coalesce(rowbell.join_scope_sql(reading, sources[1], sources), rowbell.row_scope_sql(sources[1])),
    'alive', rowbell.row_alive_sql(sources[1]),
    'table', publication.relation::text,
    'key columns', rowbell.row_key_columns_sql(sources[1]),
    'key values', rowbell.key_values_sql(sources[1], '$3::jsonb ->> ''rowbell_key'''),
    -- No step tells whether it has had another parent meanwhile.
    'missing', case when reading.scope_node is null then 'gone' else 'left' end);
end $$;

-- Writes one of these for the keys $1, in the scope $2 (NULL: all). A row has the place of its key, the key, its scope,
-- its document and a problem. The document is NULL if the row is deleted, outside the scope, or too large: the problem.
-- The rows come one by one, and end with the turn (index_turn.sql) or once they have `room` bytes. Here the turn counts
-- from the second key, so that slow planning cannot use it up.
create or replace function rowbell.documents_sql(
  reading rowbell.reading, publication rowbell.published, room int default null)
returns text
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  return rowbell.fill($sql$
    with recursive done (i, key, scope, document, bytes, total) as (
      select 0::bigint, null::text, null::text, null::jsonb, 0::bigint, 0::bigint
      union all
      select done.i + 1, asked.key collate "default", found.scope collate "default",
             case when size.bytes <= {most bytes} then found.document end, size.bytes,
             done.total + case when size.bytes > {most bytes} then {room} else coalesce(size.bytes, 0) end
        from done cross join lateral (select ($1::text[])[done.i + 1] as key offset 0) as asked
        left join lateral ({document}) as found on true
       cross join lateral (select greatest(found.bytes, octet_length(found.document::text)) as bytes offset 0) as size
       where done.i < cardinality($1::text[])
         and (done.i = 0 or (done.total >= {room} or rowbell.timeout_is_used(0.5)
                             or (select clock_timestamp() + rowbell.index_turn_length()) <= clock_timestamp())
                            is not true))
    select done.i, done.key, done.scope, done.document,
           case when done.bytes > {most bytes}
                then 'the row has ' || done.bytes || ' bytes, more than a document may have ({most bytes})'
           end as problem
      from done where done.i > 0$sql$,
    'most bytes', rowbell.index_document_max_bytes()::text,
    'room', quote_nullable(room) || '::int',
    'document', case when reading.links_given then rowbell.former_document_sql(reading, publication)
                     else rowbell.document_sql(reading, publication, 'asked.key', '$2::text') end);
end $$;

-- Writes the stamp of a reading (rows/kept_statements.sql).
create or replace function rowbell.reading_stamp(reading rowbell.reading, publication rowbell.published) returns text
language sql stable
return rowbell.stamp_sql((publication).name || array(select n.name from rowbell.join_nodes((reading).tree) n
                                                      where rowbell.join_root((reading).tree) = (publication).name),
                         array[(reading).owner], null, null);

-- Returns the rows of the query `around` documents_sql, which stands there as %s. `links` is its third parameter: see
-- former_document_sql. A dispatcher keeps the query, but a large batch is planned for the tables as they are now.
-- With a `node`, it is the search for the parents of the links `keys` instead (join_search.sql).
-- A kept query locks its tables only when it runs, so this waits no longer than table_open.
-- With `room`, the timeout is no error. The rows before it stay in the result, and so tell which key was slow. A last
-- row then has no place, and the slow computed member or '' as its problem.
create or replace function rowbell.documents_query(
  reading rowbell.reading, publication rowbell.published, around text, keys text[], scope text, links jsonb,
  room int default null, node int default null)
returns setof record
language plpgsql rows 10 set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan
set lock_timeout = '1ms' as $$
declare
  most_keys constant int := 50;
  kept      constant text := case when cardinality(keys) <= most_keys
                                  then rowbell.kept_name(row(reading, publication, room, node)::text || around) end;
  ignored   constant text := rowbell.table_settings();
  begun     text[];
  query     text;
  member    text;
begin
  if kept is not null then
    begin
      return query execute format('execute %I (%L, %L, %L)', kept, keys, scope, links);
      return;
    exception when others then
      if not rowbell.kept_may_be_outdated(sqlstate) then
        raise;
      elsif rowbell.keep_clear(kept) then
        begun := rowbell.keep_begin(kept, rowbell.reading_stamp(reading, publication));
      end if;
    end;
  end if;
  query := format(around, case when node is null then rowbell.documents_sql(reading, publication, room)
                               else rowbell.join_parents_sql(reading, publication, node, null) end);
  if begun is not null then
    perform rowbell.keep_query(kept, begun, rowbell.reading_stamp(reading, publication), '{text[],text,jsonb}', query);
  end if;
  return query execute query using keys, scope, links;
exception
  when lock_not_available then
    raise exception 'an index of table % or of its joins is locked by another transaction', publication.relation
      using errcode = 'object_in_use';
  when query_canceled then
    if room is null or not rowbell.timeout_is_used(1) then
      raise;
    end if;
    get stacked diagnostics member = column_name;
    return query select null::bigint, null::text, null::text, null::text, member;
end $$;

-- Returns a row for each key, in their order. After an error it goes on with one key, then two, four and so on. A key
-- that fails alone has a problem. Errors that no single row causes are raised.
-- With `room`, it reads nothing after so many bytes, or after a key that is large or has used up the timeout.
--   is_large     the problem is the document's size
--   postponed    the turn is over, or the earlier documents have too many bytes. The first key is never postponed.
--   slow_member  the problem is the timeout, in this computed member or else in ''
create or replace function rowbell.documents_read(
  reading rowbell.reading, publication rowbell.published, keys text[], tenant text default null,
  links jsonb default null, room int default null)
returns table (key text, scope text, document text, problem text, is_large boolean, postponed boolean, slow_member text)
language plpgsql set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan as $$
declare
  most_bytes constant int := 16777216;   -- bounds a dispatcher's memory
  around     constant text := 'select r.i, r.key, r.scope, r.document::text, r.problem from (%s) as r';
  total      int := cardinality(keys);
  bytes      bigint := 0;
  done       int := 0;
  first      int;
  last       int;
  width      int := total;
  read       record;
begin
  while done < total loop
    exit when done > 0 and (rowbell.index_turn_is_over() or room is not null and (is_large or bytes >= room));
    first := done + 1;
    last := least(done + width, total);
    begin
      for read in select * from rowbell.documents_query(reading, publication, around, keys[first:last], tenant, links,
                                                        room)
                    as (i bigint, key text, scope text, document text, problem text) loop
        continue when read.i <= done - first + 1 or done = last;   -- a kept query may have failed halfway
        done := done + 1;
        key := keys[done];
        scope := read.scope;
        postponed := bytes >= most_bytes and read.document is not null;
        document := case when not postponed then read.document end;
        bytes := bytes + coalesce(octet_length(document), 0);
        slow_member := case when read.i is null then read.problem end;
        problem := case when read.i is null then 'it took too long' else read.problem end;
        is_large := read.i is not null and read.problem is not null;
        return next;
      end loop;
      exit when done < last or slow_member is not null;
      width := 2 * width;
    exception when others then
      if rowbell.error_spares_no_row(sqlstate) then
        raise;
      elsif first = last then
        is_large := sqlstate = '54R01';
        return query select keys[first], null, null, sqlerrm, is_large, false, null;
        done := last;
      end if;
      width := 1;
    end;
  end loop;
  if done < total then
    return query select k, null, null, null, false, true, null from unnest(keys[done + 1:]) as k;
  end if;
end $$;

-- Returns the next keys of a table, for a walk.
create or replace function rowbell.documents_next_keys(
  reading rowbell.reading, publication rowbell.published, after_key text, most int)
returns text[]
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  table_sql constant text := rowbell.table_open(reading.owner, publication, reading.columns);
  keys      text[];
begin
  execute format('select array(%s)', rowbell.table_page_sql(
    rowbell.published_to_read(publication), after_key is not null, table_sql, '')) into keys using after_key, most;
  return keys;
end $$;
