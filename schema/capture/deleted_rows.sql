-- A soft-deleted row has no events, but the expressions of a tracked type see it. So the capture functions of a table
-- that they read give these trackers a job for each such row that a statement writes. No other table runs this code.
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

-- Records the jobs for the rows of a cursor (key, scope, values), closes it, and returns whether there were any. It
-- stores only the values of `links`, so the purge of an erased row does not bring its values back.
create or replace function rowbell.capture_deleted_rows(
  deleted refcursor, name text, type_id int, published_id int, label text[], trackers int[], links text[])
returns boolean
language plpgsql set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan as $$
#variable_conflict use_variable
declare
  key      text;
  scope    text;
  cells    jsonb[];
  recorded boolean := false;
begin
  loop
    fetch deleted into key, scope, cells;
    exit when not found;
    continue when key is null;
    recorded := true;
    key := case when octet_length(key) > 1024 then left(key, 256) else key end;
    with made as (
      insert into rowbell.events (type_id, scope, key, subject, fanned_out_at, fanout)
        values (type_id, scope, key, name || '/' || key, now(), trackers) returning seq),
    stored as (
      insert into rowbell.event_values (event_seq, published_id, columns, old, new)
        select m.seq, published_id, label, k.kept, k.kept from made m cross join lateral (
          select array(select case when label[i] = any (links) then cells[i] end
                         from generate_subscripts(cells, 1) as i)) as k (kept)
         where links <> '{}')
    insert into rowbell.jobs (subscription_id, event_seq) select unnest(trackers), m.seq from made m;
  end loop;
  close deleted;
  return recorded;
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
