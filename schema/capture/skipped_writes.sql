-- The two kinds of writes that fire the capture triggers, but make no events for their rows:
--
--   * The table's owner has set rowbell.capture to off.
--   * A restore or logical replication loads Rowbell's tables too, with session_replication_role = replica. The events
--     then arrive with the rows, and new ones would take their keys. All other writes as replica are captured.

-- True the first time that a transaction asks with this word.
create or replace function rowbell.capture_first_time(word text) returns boolean
language sql volatile
return case when strpos(current_setting('rowbell.told', true), concat(';', word, ';')) > 0 then false
            else set_config('rowbell.told', concat(current_setting('rowbell.told', true), ';', word, ';'), true) <> ''
       end;

-- True if a write to this table of a publication is of one of these kinds. A quiet one gets one collection event for
-- its transaction, which no receiver gets (routing/ddl_events.sql). A BEFORE trigger records nothing, because lastval()
-- is not saved yet. `suspects` is the result of quiet_probe_sql.
create or replace function rowbell.capture_skips(
  published_id int, relation oid, trigger_when text, suspects text[] default null)
returns boolean
language plpgsql set search_path = pg_catalog, pg_temp set jit = off as $$
#variable_conflict use_variable
declare
  mode   constant text := coalesce(current_setting('rowbell.capture', true), '');
  writer constant name := coalesce(nullif(current_setting('role'), 'none'), session_user);
  told   text := substring(current_setting('rowbell.told', true), format(';quiet %s ([0-9]{1,18});', published_id));
begin
  if current_setting('session_replication_role') = 'replica' then
    if rowbell.is_logical_copy()
       or not exists (select from rowbell.environment e where e.home = rowbell.home_of(e.xmin))
          and not exists (select from rowbell.published_tables() p
                           where p.id = published_id and p.function_oid is not null) then
      return true;
    end if;
  end if;
  if mode in ('', 'rows', 'collection') then
    return false;
  elsif mode <> 'off' or not rowbell.owns(writer, relation) then
    if rowbell.capture_first_time(concat('usual ', published_id)) then
      raise warning 'rowbell: changes of table % are captured as usual: %', relation::regclass,
        case mode when 'off' then 'only its owner may set rowbell.capture to off'
                  else format('rowbell.capture is rows, collection or off, not %L', left(mode, 63)) end;
    end if;
    return false;
  elsif trigger_when = 'AFTER' and told is null then
    perform rowbell.published_tell(p, 'update') from rowbell.published p where p.id = published_id;
    told := case when found then currval('rowbell.events_seq_seq')::text end;
    perform rowbell.capture_first_time(concat('quiet ', published_id, ' ', told));
  end if;
  if trigger_when = 'AFTER' and told is not null then
    insert into rowbell.rewrites as w (event_seq, published_id, suspects, cause, quiet_writer, last_seq)
      values (told::bigint, published_id, suspects, 'rows were written quietly', writer,
              pg_sequence_last_value('rowbell.events_seq_seq'))
      on conflict (event_seq) do update   -- unlike an update, it takes no predicate lock (G8)
        set last_seq = excluded.last_seq, suspects = case when w.suspects @> suspects then w.suspects
              when num_nulls(w.suspects, suspects) = 0 then w.suspects || suspects end
        where w.quiet_writer is not null and w.published_id = excluded.published_id
          and ((w.suspects is null or w.suspects @> suspects) is not true
               or w.last_seq < excluded.last_seq and suspects is distinct from '{}');
  end if;
  return true;
end $$;

-- Returns the suspect that stands for inserted rows.
create or replace function rowbell.new_rows_mark() returns text
language sql immutable
return '';

-- Writes the query for the columns that a quiet statement may have changed, or for NULL if that may be anything. It
-- compares only what object types read, by a digest of each side, so it sorts and stores nothing.
create or replace function rowbell.quiet_probe_sql(published_id int, relation oid, op text) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  columns  constant text[] := array_remove(rowbell.table_columns_now(relation), null);
  compared constant text[] := array(
    select c from rowbell.published p cross join rowbell.object_types o
     cross join jsonb_path_query(o.settings, '$.**.joined ? (@.name == $name)',
                                 jsonb_build_object('name', p.name)) as node
     cross join unnest(rowbell.published_address(p) || rowbell.published_sources(p)::text[]
                       || rowbell.call_texts(node, 'columns')) as c
     where p.id = published_id intersect select unnest(columns));
  digests  constant text := (
    select string_agg(format('sum(hashtextextended(concat(row(r.%I)), r."rowbell$n"))', c), ', ')
                               from unnest(compared) as c);
begin
  return case
    when op = 'INSERT' then format('select array(select %L::text from "rowbell$new" limit 1)', rowbell.new_rows_mark())
    when op = 'DELETE' then 'select case when not exists (select from "rowbell$old") then ''{}''::text[] end'
    when digests is null then 'select null::text[]'
    else format('select array(select unnest(%1$L::text[]) except select u.c from unnest(%2$L::text[], (%3$s), (%4$s)) '
                'as u (c, old, new) where u.old is not distinct from u.new order by 1)', columns, compared,
                format(side, digests, 'old'), format(side, digests, 'new')) end
    from (values ('select array[%s] from (select *, row_number() over () as "rowbell$n" from "rowbell$%s") r'))
      as s (side);
end $$;

-- Writes a condition that is false if capture_skips would be, and rowbell.capture is not set.
create or replace function rowbell.capture_unusual_sql() returns text
language sql immutable
return $sql$current_setting('rowbell.capture', true) <> ''
     or current_setting('session_replication_role') = 'replica'$sql$;
