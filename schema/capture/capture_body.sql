-- Writes the bodies of the capture functions. capture_body, at the end, puts the parts together.
-- The parts that read the catalog are in PL/pgSQL, which keeps its plans: doctor writes every body of every table.
-- schema/samples.md shows the SQL that these functions write.
--
-- In that SQL, a row is `gone` if it is soft-deleted, and its `image` is a record of its watched columns, which *<>
-- compares byte by byte. `perform where` only sets FOUND, which tells the function's ending whether there are events.

-- Returns the alias of a row in the generated SQL; `which` is row, old row or new row. No column may have such a name.
create or replace function rowbell.capture_alias(which text default 'row') returns text
language sql immutable
return '"rowbell$' || which || '"';

-- Returns the id of a table's event type for create, update or delete.
create or replace function rowbell.capture_type_id(publication rowbell.published, event_op text) returns int
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return (select t.id from rowbell.event_types t
           where t.published_id in ((publication).id, 0) and t.type = (publication).name || '.' || event_op);
end $$;

-- Writes a condition that is true if a row's key may be unfit for a URL (rowbell.key_fits). Returns NULL if no key can
-- be unfit. The length is estimated without escaping: a byte becomes one %XX. For a key of one text column:
--   (octet_length(KEY) > 328 or KEY in ('.', '..'))
create or replace function rowbell.capture_unfit_sql(publication rowbell.published, alias text) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return (select format('(%s > %s or %s)', string_agg(format('octet_length(%s)', part), ' + '),
                        (1024 - 40 * cardinality((publication).key)) / 3,
                        string_agg(part || $sql$ in ('.', '..')$sql$, ' or '))
            from pg_attribute a cross join rowbell.capture_text_sql(a, format('%s.%I', alias, a.attname)) as part
           where a.attrelid = (publication).relation and a.attname = any ((publication).key)
             and not rowbell.capture_plain_type(a.atttypid)
          having count(*) > 0);
end $$;

-- Writes the key of a row's event. capture_unfit_sql trusts the plain types, so if a column has lost such a type, an
-- unfit key becomes NULL here, which makes a collection event. Until then, the planner removes the test.
create or replace function rowbell.capture_event_key_sql(publication rowbell.published, alias text) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  key_sql constant text := rowbell.capture_key_sql(publication.relation, publication.key, alias);
  type    constant oid := (select a.atttypid from pg_attribute a
                            where a.attrelid = publication.relation and array[a.attname] = publication.key);
begin
  if rowbell.capture_plain_type(type) then   -- the same as below, with a smaller parse tree
    return format('rowbell.plain_event_key(%s.%I, %s)', alias, publication.key[1], type);
  end if;
  return (select coalesce('case when ' || string_agg(format('rowbell.type_is(case when false then %s.%I end, %s)',
                                                            alias, a.attname, a.atttypid), ' and ' order by a.attnum)
                          || format(' or rowbell.key_fits(%1$s) then %1$s end', key_sql), key_sql)
            from pg_attribute a
           where a.attrelid = publication.relation and a.attname = any (publication.key)
             and rowbell.capture_plain_type(a.atttypid));
end $$;

-- Writes the subject of a row's event: that of the collection, if `key_sql` gives NULL.
create or replace function rowbell.capture_subject_sql(publication rowbell.published, key_sql text) returns text
language sql stable
return format('coalesce(%L || %s, %L)', rowbell.published_subject(publication) || '/', key_sql,
              rowbell.published_subject(publication));

-- Writes a row's image, which is its watched columns as one value: row(ALIAS.title, ALIAS.body)::record. Without the
-- option watch, the image is the whole row. The key and the scope need not be watched, because a change of them is a
-- change of the row's address.
create or replace function rowbell.capture_image_sql(publication rowbell.published, alias text) returns text
language sql stable
return case when (publication).watch is null then alias
            else format('row(%s)::record',
                        (select string_agg(format('%s.%I', alias, w), ', ') from unnest((publication).watch) as w)) end;

-- Writes a query that renders the rows of the old or the new transition table:
--   select KEY as key, SCOPE as scope, GONE as gone, IMAGE as image from "rowbell$new" as ALIAS
create or replace function rowbell.capture_side_sql(publication rowbell.published, side text) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  alias constant text := rowbell.capture_alias();
begin
  return rowbell.fill(
    'select {key} as key, {scope} as scope, {gone} as gone, {image} as image from "rowbell${side}" as {row}',
    'key', coalesce(rowbell.capture_event_key_sql(publication, alias) || ' collate "C"', 'null::text'),
    'scope', rowbell.capture_scope_sql(publication, alias),
    'gone', rowbell.capture_gone_sql(publication, alias),
    'image', rowbell.capture_image_sql(publication, alias),
    'side', side,
    'row', alias);
end $$;

-- Writes the statements that open the cursors over the old and new rows of an UPDATE, for rowbell.capture_pairs.
create or replace function rowbell.capture_cursors_sql(publication rowbell.published) returns text
language sql stable
return format($sql$
    open old_rows no scroll for %s;
    open new_rows no scroll for %s;$sql$,
  rowbell.capture_side_sql(publication, 'old'), rowbell.capture_side_sql(publication, 'new'));

-- Writes the statements that record the events for the rows of the two open cursors, and close them.
create or replace function rowbell.capture_pairing_sql(publication rowbell.published, unfit_keys boolean) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return rowbell.fill(case when rowbell.published_is_net(publication) then $sql$
    perform where rowbell.capture_value_events(old_rows, new_rows, {name}, '{{types}}', {unfit keys}, {shared},
                                               net => true);$sql$
                           when rowbell.capture_has_values(publication) then $sql$
    perform where rowbell.capture_value_updates(old_rows, new_rows, {name}, '{{types}}', {unfit keys}, {shared});$sql$
                           else $sql$
    perform where rowbell.capture_updates(old_rows, new_rows, {name}, {types}, {unfit keys});$sql$ end || $sql$
    close old_rows;
    close new_rows;$sql$,
    'name', quote_nullable(rowbell.published_subject(publication)),
    'types', concat_ws(', ', rowbell.capture_type_id(publication, 'create'),
                       rowbell.capture_type_id(publication, 'update'), rowbell.capture_type_id(publication, 'delete')),
    'unfit keys', unfit_keys::text,
    'shared', rowbell.capture_shared_sql(publication));
end $$;

-- Writes the statements that record an event for each row of one transition table. Rows with unfit keys get one
-- collection event for each scope instead. For an UPDATE, the surrounding code has found that no key is unfit.
create or replace function rowbell.capture_rows_sql(publication rowbell.published, event_op text) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  side      constant text := case event_op when 'delete' then 'old' else 'new' end;
  alias     constant text := rowbell.capture_alias();
  unfit_sql constant text := rowbell.capture_unfit_sql(publication, alias);
  key_sql   constant text := rowbell.capture_event_key_sql(publication, alias);
  template  text := $sql$
    insert into rowbell.events (type_id, scope, key, op, subject)
    select {type}, {scope}, {key}, {op}, {subject} from "rowbell${side}" as {row}{where alive};$sql$;
begin
  if unfit_sql is not null and event_op <> 'update' then
    template := $sql$
    select true into unfit from "rowbell${side}" as {row} where {unfit} limit 1;
    if found then
    with sides as ({sides})
    insert into rowbell.events (type_id, scope, key, op, subject)
    select {type}, s.scope, s.key, {op}, {name} || '/' || s.key from sides s
     where not s.gone and rowbell.key_fits(s.key)
    union all
    select distinct {type}, s.scope, null, {op}, {name} from sides s
     where not s.gone and rowbell.key_fits(s.key) is not true;
    else$sql$ || template || $sql$
    end if;$sql$;
  end if;
  return rowbell.fill(template,
    'side', side,
    'row', alias,
    'unfit', unfit_sql,
    'sides', rowbell.capture_side_sql(publication, side),
    'type', rowbell.capture_type_id(publication, event_op)::text,
    'scope', rowbell.capture_scope_sql(publication, alias),
    'key', key_sql,
    'op', quote_nullable(event_op),
    'subject', rowbell.capture_subject_sql(publication, key_sql),
    'name', quote_nullable(rowbell.published_subject(publication)),
    'where alive', ' where not ' || nullif(rowbell.capture_gone_sql(publication, alias), 'false'));
end $$;

-- Writes a condition that is true if a row exists before and after an UPDATE, at the same address, and its key fits.
create or replace function rowbell.capture_stays_sql(publication rowbell.published, old_row text, new_row text)
returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return (select concat_ws(' and ',
                   string_agg(format('rowbell.same_bytes(%s.%3$I, %2$s.%3$I)', old_row, new_row, a.attname),
                              ' and ' order by a.attnum),
                   'not ' || nullif(rowbell.capture_gone_sql(publication, old_row), 'false'),
                   'not ' || nullif(rowbell.capture_gone_sql(publication, new_row), 'false'),
                   'not ' || rowbell.capture_unfit_sql(publication, new_row))
            from pg_attribute a
           where a.attrelid = (publication).relation
             and a.attname = any ((publication).key || (publication).scope || (publication).subscope));
end $$;

-- Writes the statements that record an event for each row that an UPDATE changed.
--
-- The usual case, one row that keeps its address, needs no pairing. In every other case, `changed` is NULL.
create or replace function rowbell.capture_updated_rows_sql(publication rowbell.published) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  old_row constant text := rowbell.capture_alias('old row');
  new_row constant text := rowbell.capture_alias('new row');
begin
  return rowbell.fill($sql$
    select case when {stays} and not exists (select from "rowbell$old" offset 1)$sql$
      || $sql$ then {old image} *<> {new image} end into changed
      from "rowbell$old" as {old row} left join "rowbell$new" as {new row} on true limit 1;
    if changed then{insert row}
    elsif found and changed is null then{open cursors}{pair rows}
    else
      found := false;
    end if;$sql$,
    'stays', rowbell.capture_stays_sql(publication, old_row, new_row),
    'old image', rowbell.capture_image_sql(publication, old_row),
    'new image', rowbell.capture_image_sql(publication, new_row),
    'old row', old_row,
    'new row', new_row,
    'insert row', rowbell.capture_rows_sql(publication, 'update'),
    'open cursors', rowbell.capture_cursors_sql(publication),
    'pair rows', rowbell.capture_pairing_sql(publication, rowbell.capture_unfit_sql(publication, new_row) is not null));
end $$;

-- Writes the statements that record a collection event for each scope in which an UPDATE changed a table without a key.
-- They read and close the two cursors. A wrong pair can only add an event: if every pair is equal, nothing has changed.
create or replace function rowbell.capture_keyless_sql(publication rowbell.published) returns text
language sql stable
return rowbell.capture_context_sql(publication, format($sql$
    insert into rowbell.events (type_id, scope, key, op, subject)
    select distinct %s, v.scope, null, 'update', %L
      from rowbell.capture_pairs(old_rows, new_rows) p
     cross join lateral (values (p.old_scope), (p.new_scope)) as v(scope)
     where p.changed is distinct from false or p.old_scope is distinct from p.new_scope
        or p.old_gone is distinct from p.new_gone$sql$,
  rowbell.capture_type_id(publication, 'update'), rowbell.published_subject(publication))) || $sql$
    close old_rows;
    close new_rows;$sql$;

-- Writes the statements that record a collection event for each scope that a statement touched.
create or replace function rowbell.capture_scopes_sql(publication rowbell.published, event_op text) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if event_op = 'update' and cardinality(publication.key) = 0 then
    return rowbell.capture_cursors_sql(publication) || rowbell.capture_keyless_sql(publication);
  end if;
  return rowbell.capture_context_sql(publication, format($sql$
    with sides as (%s)
    insert into rowbell.events (type_id, scope, key, op, subject)
    select distinct %s, s.scope, null, %L, %L from sides s where not s.gone$sql$,
    concat_ws(' union all ', case when event_op <> 'create' then rowbell.capture_side_sql(publication, 'old') end,
                             case when event_op <> 'delete' then rowbell.capture_side_sql(publication, 'new') end),
    rowbell.capture_type_id(publication, event_op), event_op, rowbell.published_subject(publication)));
end $$;

-- Writes the statements that record no rows if the trigger's table is no part of the publication, or if the write is
-- skipped. The published table is recognized by its name. A partition, a child or a renamed table needs a lookup.
create or replace function rowbell.capture_stranger_sql(publication rowbell.published, has_rows boolean) returns text
language sql stable
return format($sql$
    exit recording when not (rowbell.capture_is_ours(%s, %s) and (tg_table_name, tg_table_schema) = (%s)
                             or rowbell.capture_covers(%1$s, tg_relid));
    if %4$s then%5$s
      if rowbell.capture_skips(%1$s, tg_relid, tg_when%6$s) then
        found := tg_when = 'AFTER';
        exit recording;
      end if;
    end if;$sql$,
  (publication).id, rowbell.capture_type_id(publication, 'create'), rowbell.capture_name_sql((publication).relation),
  rowbell.capture_unusual_sql(), case when has_rows then format($sql$
      if current_setting('rowbell.capture', true) = 'off' then
        execute rowbell.quiet_probe_sql(%s, tg_relid, tg_op) into suspects;
      end if;$sql$, (publication).id) end, case when has_rows then ', suspects' end);

-- Writes the statements that record one event for the whole collection, in all of its scopes. They handle TRUNCATE, and
-- for a table that is captured as a collection, every kind of statement (see publish_triggers).
create or replace function rowbell.capture_truncate_sql(publication rowbell.published) returns text
language sql stable
return rowbell.capture_stranger_sql(publication, false) || format($sql$
    if tg_op = 'TRUNCATE' and rowbell.truncate_is_covered(%s, tg_relid, tg_when) then
      return old;
    end if;$sql$, (publication).id) || rowbell.capture_context_sql(publication, rowbell.fill($sql$
    insert into rowbell.events (type_id, scope, key, op, subject)
    select case tg_op when 'INSERT' then {create type} when 'UPDATE' then {update type} else {delete type} end,$sql$
      || $sql$ {scope}, null,
           case tg_op when 'INSERT' then 'create' when 'UPDATE' then 'update' else 'delete' end, {name}$sql$,
  'create type', rowbell.capture_type_id(publication, 'create')::text,
  'update type', rowbell.capture_type_id(publication, 'update')::text,
  'delete type', rowbell.capture_type_id(publication, 'delete')::text,
  'scope', quote_nullable(rowbell.published_whole_scope(publication)),
  'name', quote_nullable(rowbell.published_subject(publication)))) || format($sql$
    if tg_op = 'TRUNCATE' then
      perform rowbell.ddl_note(%s, 'rows were truncated');
    end if;$sql$, (publication).id);

-- Writes the body of the function that saves lastval(). That function runs with the writer's rights, so every name is
-- qualified. The next trigger function recognizes the saved value by the publication's id.
create or replace function rowbell.capture_lastval_body(publication rowbell.published) returns text
language sql stable
return case when (publication).lastval is not false then format($body$
declare
  kept text;
begin
  begin
    kept := pg_catalog.set_config('rowbell.lastval',
      case when pg_catalog.current_setting('exit_on_error') operator(pg_catalog.=) 'on' then ''
           else pg_catalog.concat(':%s:', pg_catalog.lastval()) end, true);
  exception when others then
    kept := pg_catalog.set_config('rowbell.lastval', '', true);
  end;
  return old;
end $body$, (publication).id) else ' begin return old; end ' end;

-- Writes the statements that run after events were recorded: they restore lastval() and wake a relay.
-- PERFORM would start an executor.
create or replace function rowbell.capture_end_sql(publication rowbell.published) returns text
language sql stable
return concat(
  case when (publication).lastval is not false then format($sql$
    kept := rowbell.lastval_restore(':%s:');$sql$, (publication).id) end,
  case when (select i.wake from rowbell.installation i) = 'notify' then $sql$
    if rowbell.relays_sleep() then
      found := rowbell.wake_relay() is null;
    end if;$sql$ end);

-- Writes the statements that record the events of an INSERT, UPDATE or DELETE. Of the publication `given`, they capture
-- what the table's columns allow.
--
-- PL/pgSQL prepares each expression that it reaches once in each transaction, and keeps its plan for the session. So
-- the usual statement passes one test, which stands for all the exceptions.
create or replace function rowbell.capture_events_sql(given rowbell.published, event_op text) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  present  constant rowbell.published := rowbell.published_to_capture(given, rowbell.table_columns(given.relation));
  includes constant boolean := given.include is not null;
  rows_sql text;   -- NULL: there are no events for rows
begin
  if cardinality(present.key) > 0 and rowbell.capture_has_values(present) then
    rows_sql := case event_op when 'update' then rowbell.capture_value_updated_rows_sql(present)
                              else rowbell.capture_value_rows_sql(present, event_op) end;
  elsif cardinality(present.key) > 0 then
    rows_sql := case event_op when 'update' then rowbell.capture_updated_rows_sql(present)
                              else rowbell.capture_rows_sql(present, event_op) end;
  end if;
  return rowbell.fill($sql${label}
  <<changes>> begin
  if tg_relid <> rowbell.capture_expected({id}, {create type}, {table}, {needs})
     or current_setting('rowbell.capture', true) <> ''{or accompanied} then{stranger}{overlap}
    if {check} is null then{adapt}
    exit changes;{collection}{journal}
    end if;
  end if;{usual}
  end changes;{moved rows}{deleted rows}$sql$,
    'label', case when includes then format($sql$
  label := %s;$sql$, rowbell.capture_check_sql(given)) end,
    'id', given.id::text,
    'create type', rowbell.capture_type_id(given, 'create')::text,
    'table', rowbell.capture_name_sql(given.relation),
    'needs', rowbell.capture_needs_sql(given),
    'or accompanied', case when includes then ' or accompanied' end,
    'stranger', rowbell.capture_stranger_sql(given, true),
    'overlap', case when includes then rowbell.capture_overlap_sql(given, event_op) end,
    'check', case when includes then 'label' else rowbell.capture_check_sql(given) end,
    'adapt', rowbell.capture_adapt_sql(given, event_op),
    'collection', case when rows_sql is not null then format($sql$
    elsif current_setting('rowbell.capture', true) = 'collection' then%s
    exit changes;$sql$, rowbell.capture_scopes_sql(present, event_op)) end,
    'journal', case when includes and rows_sql is not null then format($sql$
    elsif noting then%s
    exit changes;$sql$, rowbell.capture_value_pairing_sql(present, event_op)) end,   -- only the pairing writes it
    'usual', coalesce(rows_sql, rowbell.capture_scopes_sql(present, event_op)),
    'deleted rows', (select rowbell.capture_deleted_sql(present, event_op, r.trackers, r.links)
                       from rowbell.deleted_rows_readers(given) r),
    'moved rows', case when event_op = 'update' and rowbell.is_partitioned(given.relation)
                       then rowbell.capture_moved_sql(given) end);
end $$;

-- Writes the body of a table's capture function. `op` is one of rowbell.capture_kinds().
create or replace function rowbell.capture_body(publication rowbell.published, op text) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp
set standard_conforming_strings = on set plan_cache_mode = force_generic_plan as $$
declare
  tracked constant boolean := op <> 'truncate' and rowbell.tracks_statements(publication);
begin
  if op = 'lastval' then
    return rowbell.capture_lastval_body(publication);
  elsif op = 'begin' then
    return rowbell.capture_begin_body(publication);
  end if;
  publication := rowbell.published_with_flags(publication);
  -- OLD is null in a statement trigger. Returning OLD needs no plan, unlike returning the constant NULL.
  return rowbell.fill($body$
declare
  kept bigint;{variables}{value variables}{entry}
begin
  <<recording>> begin{record events}
  end recording;{end journal}{after events}
  return old;
end $body$,
    'variables', case when op <> 'truncate' then format($sql$
  %s boolean;
  label text[];
  suspects text[];
  old_query text;
  new_query text;
  old_rows refcursor;
  new_rows refcursor;$sql$, case op when 'update' then 'changed' else 'unfit' end) end,
    'value variables', case when op <> 'truncate' and rowbell.capture_has_values(publication)
                            then rowbell.capture_values_declare_sql(publication, op) end,
    'entry', case when tracked then rowbell.capture_entry_sql(publication, op) end,
    'end journal', case when tracked then $sql$
  if accompanied then
    found := case when current_setting('rowbell.marks') like '%;journal:::' then rowbell.journal_end() end or found;
  end if;$sql$ end,
    'record events', case op when 'truncate' then rowbell.capture_truncate_sql(publication)
                             when 'insert' then rowbell.capture_events_sql(publication, 'create')
                             else rowbell.capture_events_sql(publication, op) end,
    'after events', $sql$
  if found then$sql$ || nullif(rowbell.capture_end_sql(publication), '') || $sql$
  end if;$sql$);
end $$;
