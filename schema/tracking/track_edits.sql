-- Edits that change which rows are the objects of a tracked type, or whose they are. Its next walk can then send many
-- deletes, so commands need --allow-deletes for them. A call in SQL counts as deliberate.

-- Words such an edit. Returns NULL if no key changes.
create or replace function rowbell.track_edit_text(keys text[], types text) returns text
language sql stable
return 'the edit of `' || nullif(array_to_string(keys, '` and `'), '') || '` can send a delete for each object of '
       || types;

-- Returns the edit if a type's definition changes in that way, or else NULL.
create or replace function rowbell.track_source_edit(type text, before jsonb, after jsonb) returns text
language sql stable
return case when before ? 'track' and after ? 'track' then rowbell.track_edit_text(array[
  case when before #>> '{track,where}' is distinct from after #>> '{track,where}' then 'where' end,
  case when before -> 'scope' is distinct from after -> 'scope' then 'scope' end], type) end;

-- Returns the tracked types without `of` whose roots or tenants a table decides: as their root, on the path of their
-- scope, or in their `where`.
create or replace function rowbell.track_types_decided(publication rowbell.published) returns setof rowbell.object_types
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp as $$
begin
  return query
    select * from rowbell.object_types o
     where o.source ? 'track' and not o.source ? 'of'
       and (publication.name = any ((rowbell.object_tables(o))[:coalesce((o.settings -> 'scope_node')::int, 1)])
            or publication.relation in (
                 select rowbell.compute_relation(t)
                   from jsonb_path_query(o.settings, '$.computed.members ? (@.name == "rowbell_where").tables[*]') t));
end $$;

-- Returns the edit if a table's options change in that way, or else NULL. A renamed column is no edit.
create or replace function rowbell.track_table_edit(caller name, was rowbell.published, wanted rowbell.published)
returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  types constant text := (
    select string_agg(distinct case when rowbell.may_manage(caller, r.owner) then r.name
                                    else 'a type of another role' end, ', ')
      from rowbell.track_types_decided(was) o cross join rowbell.object_head(o) r);
begin
  if types is null then
    return null;
  end if;
  was := rowbell.published_to_read(was);
  wanted := rowbell.published_to_read(wanted);
  return rowbell.track_edit_text(array[
    case when was.key <> wanted.key then 'key' end,
    case when was.scope || was.subscope <> wanted.scope || wanted.subscope then 'scope' end,
    case when was.soft_delete is distinct from wanted.soft_delete then 'soft_delete' end], types);
end $$;

-- Refuses an edit if a command runs without --allow-deletes.
create or replace function rowbell.track_edit_check(called text, edit text) returns void
language plpgsql strict set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.refuse(called, edit || ': if you mean that, add --allow-deletes')
    where current_setting('rowbell.allows_deletes', true) = 'false';
end $$;

-- Checks a table's new options, which have just been stored. It also refuses a watch that hides a column of a tracked
-- type, except of the `followers`, whose sources apply changes next.
create or replace function rowbell.track_table_check(
  caller name, was rowbell.published, wanted rowbell.published, followers jsonb)
returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.track_edit_check('rowbell.publish', rowbell.track_table_edit(caller, was, wanted));
  if was.watch is distinct from wanted.watch then
    perform rowbell.refuse('rowbell.publish',
              case when rowbell.may_manage(caller, r.owner) then 'type ' || r.name else 'a type of another role' end
              || ' would stop: ' || rowbell.track_watch_problem(k.source, k.columns))
       from rowbell.object_types o cross join rowbell.object_head(o) r
      cross join rowbell.track_reads(o.settings, rowbell.published_named(o.source ->> 'from')) k
      where o.source ? 'track' and not o.source ? 'of' and wanted.name = any (rowbell.object_tables(o))
        and (k.source).id = wanted.id and not followers @> jsonb_build_array(jsonb_build_object('type', r.name));
  end if;
end $$;
