-- Captures the writes into a partition that has no statement triggers yet. PostgreSQL gives a new partition only the
-- row triggers of its root. So the root has two, which fire for a row unless a statement of its kind has an entry
-- (open_statements.sql). An UPDATE counts for each kind, because it can move rows. The entry's depth cannot count: the
-- rows of a cascade join the statement that caused it.

-- INTERNAL for everybody. PostgreSQL requires EXECUTE on it of each role that adds a partition.
-- The row triggers' function; its argument is a tag. Their WHEN has made the writer's lastval() readable.
create or replace function rowbell.capture_late() returns trigger
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  recorder constant regproc := to_regproc(format('rowbell.capture_%s_late', tg_argv[0]::bigint / 4));
  kept     constant bigint := rowbell.lastval_kept();
begin
  if recorder is not null and tg_level = 'ROW' and tg_when = 'AFTER'
     and not exists (select from pg_trigger g where g.tgrelid = tg_relid and g.tgname = '~rowbell_insert') then
    execute format('select %s($1, $2, $3, $4)', recorder) using old, new, tg_op, tg_relid;
    perform rowbell.lastval_put(kept);
    if rowbell.relays_sleep() then
      perform rowbell.wake_relay() from rowbell.installation i where i.wake = 'notify';
    end if;
  end if;
  return null;
end $$;

-- Writes the body of the function that records one such row. Its arguments are OLD, NEW, tg_op and tg_relid.
--
-- A query that takes a row apart is bound to the row's columns, and PostgreSQL reads it again only if a table that it
-- names has changed. So the kept queries name the root, and are used only while that name can be looked up.
create or replace function rowbell.capture_late_body(given rowbell.published) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  present constant rowbell.published := rowbell.published_to_capture(given, rowbell.table_columns(given.relation));
  key_sql constant text := rowbell.capture_event_key_sql(present, rowbell.capture_alias());
  sides   constant text := $sql$with "rowbell$old" as (select ($1).* where $3 <> 'INSERT'), $sql$
                        || $sql$"rowbell$new" as (select ($2).* where $3 <> 'DELETE')$sql$;
  root    constant text[] := (pg_identify_object_as_address('pg_class'::regclass, given.relation, 0)).object_names;
  named   constant text := format('%s, "rowbell$root" as (select %L::regclass) ', sides,
                                  rowbell.qualified_name(root[1], root[2]));
begin
  return rowbell.fill($body$
declare
  label text[];
  marked text;
  old_query text;
  new_query text;
  old_rows refcursor;
  new_rows refcursor;
begin
  if not rowbell.capture_covers({id}, tg_relid) then
    return;
  elsif {unusual} then
    if rowbell.capture_skips({id}, tg_relid, 'AFTER') then
      return;
    end if;
  end if;
  if {keyless} or current_setting('rowbell.capture', true) = 'collection' then
    if rowbell.capture_first_time(concat(tg_op, ' {id}')) then
      perform rowbell.published_tell(p, case tg_op when 'INSERT' then 'create' else lower(tg_op collate "C") end)
         from rowbell.published p where p.id = {id};
    end if;
    return;
  end if;
  label := {check};
  if label is not null and (case when rowbell.capture_is_below(tg_relid, rowbell.capture_table({id}, {table}))
                                 then has_schema_privilege({schema}, 'usage') end) then{open kept}
  else{queries}
    open old_rows no scroll for execute {sides} || old_query using $1, $2, $3;
    open new_rows no scroll for execute {sides} || new_query using $1, $2, $3;
  end if;{pair rows}
end $body$,
    'id', given.id::text,
    'unusual', rowbell.capture_unusual_sql(),
    'keyless', (key_sql is null)::text,
    'check', rowbell.capture_check_sql(given),
    'table', rowbell.capture_name_sql(given.relation),
    'schema', quote_literal(root[1]),
    'open kept', case when key_sql is not null then format($sql$
    open old_rows no scroll for %1$s%2$s;
    open new_rows no scroll for %1$s%3$s;$sql$,
      named, rowbell.capture_value_side_sql(present, 'update', 'old', key_sql),
      rowbell.capture_value_side_sql(present, 'update', 'new', key_sql)) end,
    'queries', rowbell.capture_queries_sql(given, 'update'),
    'sides', quote_literal(sides || ' '),
    'pair rows', rowbell.capture_pairing_sql(given, unfit_keys => true));
end $$;
