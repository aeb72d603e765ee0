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
-- is not saved yet.
create or replace function rowbell.capture_skips(published_id int, relation oid, trigger_when text) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp set jit = off as $$
#variable_conflict use_variable
declare
  mode   constant text := coalesce(current_setting('rowbell.capture', true), '');
  writer constant name := coalesce(nullif(current_setting('role'), 'none'), session_user);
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
  elsif trigger_when = 'AFTER' and rowbell.capture_first_time(concat('quiet ', published_id)) then
    perform rowbell.published_tell(p, 'update') from rowbell.published p where p.id = published_id;
    if found then
      insert into rowbell.rewrites (event_seq, published_id, cause, quiet_writer)
        values (currval('rowbell.events_seq_seq'), published_id, 'rows were written quietly', writer);
    end if;
  end if;
  return true;
end $$;

-- Writes a condition that is false if capture_skips would be, and rowbell.capture is not set.
create or replace function rowbell.capture_unusual_sql() returns text
language sql immutable
return $sql$current_setting('rowbell.capture', true) <> ''
     or current_setting('session_replication_role') = 'replica'$sql$;
