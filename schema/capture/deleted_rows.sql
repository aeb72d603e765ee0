-- A soft-deleted row has no events, but the expressions of a tracked type see it. So the capture functions of a table
-- that they read give these trackers a job for the links of the rows that a statement writes. Only such a table
-- runs this code.
--
-- The job's event has no op, like a row of a backfill, and is stored as fanned out. So no relay, replay or stream gives
-- it to anybody else. It has no hint either: a writer must not notify (G8), and dispatchers find it when they poll.

-- Returns the trackers that see a table's soft-deleted rows, and the names of the included values by which they link
-- that table. `trackers` is NULL if there are none.
create or replace function rowbell.deleted_rows_readers(
  publication rowbell.published, out trackers int[], out links text[])
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if publication.soft_delete is null then
    return;
  end if;
  select array_agg(distinct o.subscription_id),
         coalesce(array_agg(distinct f::text) filter (where f is not null), '{}') into trackers, links
    from pg_class c join pg_namespace n on n.oid = c.relnamespace
    join rowbell.object_types o
      on o.source ? 'track' and o.settings #> '{computed,tables}'
                                @> jsonb_build_array(jsonb_build_object('schema', n.nspname, 'name', c.relname))
    left join jsonb_path_query(o.settings, '$.joined[*] ? (@.name == $name).theirs[*]',
                               jsonb_build_object('name', publication.name)) as link on true
    left join unnest(publication.include) as f
      on rowbell.included_column(publication, f) = rowbell.column_to_read(publication, link #>> '{}')
   where c.oid = publication.relation;
end $$;

-- Records the jobs for the rows of a cursor (key, scope, values), closes it, and returns whether there were any. A job
-- stands for up to 1,000 rows, so that a purge stays cheap. Its event has the first key, and as its values a list of
-- all keys and one for each of `links`. It has no other values, so the purge of an erased row does not bring them back.
create or replace function rowbell.capture_deleted_rows(
  deleted refcursor, name text, type_id int, published_id int, label text[], trackers int[], links text[])
returns boolean
language plpgsql set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan as $$
#variable_conflict use_variable
declare
  most_rows constant int := 1000;
  key       text;
  scope     text;
  cells     jsonb[];
  is_last   boolean;
  keys      text[];
  scopes    text[];
  link      text;
  linked    jsonb[];   -- for each row, the value of each link
  recorded  boolean := false;
begin
  loop
    fetch deleted into key, scope, cells;
    is_last := not found;
    if key is not null then
      keys := array_append(keys, left(key, 1025));
      scopes := array_append(scopes, scope);
      foreach link in array links loop
        linked := array_append(linked, cells[array_position(label, link)]);
      end loop;
    end if;
    if keys is not null and (is_last or cardinality(keys) = most_rows) then
      recorded := true;
      key := case when octet_length(keys[1]) > 1024 then left(keys[1], 256) else keys[1] end;
      with made as (
        insert into rowbell.events (type_id, scope, key, subject, fanned_out_at, fanout)
          values (type_id, case when scopes[1] = all (scopes) then scopes[1] end, key, name || '/' || key, now(),
                  trackers) returning seq),
      stored as (
        insert into rowbell.event_values (event_seq, published_id, columns, new)
          select m.seq, published_id, array['rowbell$keys'] || links, to_jsonb(keys) || array(
                   select case when count(l.value) = count(*) then jsonb_agg(l.value order by l.nth) end
                     from unnest(linked) with ordinality as l (value, nth)
                    group by (l.nth - 1) % cardinality(links) order by (l.nth - 1) % cardinality(links))
            from made m)
      insert into rowbell.jobs (subscription_id, event_seq) select unnest(trackers), m.seq from made m;
      keys := null;
      scopes := null;
      linked := null;
    end if;
    exit when is_last;
  end loop;
  close deleted;
  return recorded;
end $$;

-- Returns the links of such an event, as rowbell.join_event_links does. After an erasure, they are not known.
create or replace function rowbell.deleted_rows_links(seq bigint, publication rowbell.published, columns text[])
returns setof jsonb
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp as $$
begin
  return query
    with lists as materialized (
      select c.nth, v.new[1] as keys, v.new[array_position(v.columns, (
               select f::text from unnest(publication.include) as f
                where rowbell.included_column(publication, f) = present and f = any (v.columns) limit 1))] as list,
             array_position(rowbell.columns_to_read(publication, publication.key::text[]), present::text) as key_place
        from unnest(columns) with ordinality as c (name, nth)
       cross join rowbell.column_to_read(publication, c.name) as present
        left join rowbell.event_values v
          on v.event_seq = seq and v.subscription_id = 0 and v.columns[1] = 'rowbell$keys')
    select distinct case when bool_and(r.value is not null) then jsonb_agg(r.value #>> '{}' order by l.nth) end
      from lists l left join lateral (
        select a.nth, case when l.list is not null then a.value
                           else to_jsonb(rowbell.percent_decode(split_part(a.value #>> '{}', '/', l.key_place))) end
          from jsonb_array_elements(coalesce(l.list, l.keys)) with ordinality as a (value, nth)) as r (nth, value)
        on true
     group by r.nth;
end $$;

-- Writes the statements that pass the soft-deleted rows of an INSERT, UPDATE or DELETE to that function, or returns
-- NULL. A row that has just been soft-deleted counts too: its delete event has only its former link.
create or replace function rowbell.capture_deleted_sql(
  present rowbell.published, event_op text, trackers int[], links text[])
returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if trackers is null or cardinality(present.key) = 0 then
    return null;
  end if;
  return (
    select string_agg(rowbell.fill($sql$
  if {side}_query is null then
    open {side}_rows no scroll for select s.key, s.scope, s.values from ({rows}) s where s.gone;
  else
    open {side}_rows no scroll
      for execute 'select s.key, s.scope, s.values from (' || {side}_query || ') s where s.gone';
  end if;
  found := rowbell.capture_deleted_rows({side}_rows, {name}, {type}, {id}, label, {trackers}, {links}) or found;$sql$,
             'side', side,
             'rows', rowbell.capture_value_side_sql(present, event_op, side,
                                                    rowbell.capture_event_key_sql(present, rowbell.capture_alias())),
             'name', quote_literal(rowbell.published_subject(present)),
             'type', rowbell.capture_type_id(present, 'update')::text,
             'id', present.id::text,
             'trackers', quote_literal(trackers),
             'links', quote_literal(links)), '')
      from unnest(case event_op when 'create' then '{new}' when 'delete' then '{old}' else '{old,new}'::text[] end)
        as side);
end $$;
