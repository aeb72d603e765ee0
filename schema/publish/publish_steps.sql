-- The part of rowbell.publish that needs the rights of the schema's owner. It checks its arguments against the catalog,
-- and the functions that it creates stay safe however the table changes later.
--
-- Three rows of rowbell.published take part:
--   was      the table's publication; all NULL if it has none
--   earlier  `was`, or else the publication of a dropped table whose name this table takes over
--   wanted   what the options ask for

-- Returns the catalog's row of a table that the caller may publish, or raises an error.
create or replace function rowbell.publish_class(caller name, relation regclass) returns pg_class
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  class pg_class;
begin
  select c.* into class from pg_class c where c.oid = relation;
  if class.oid is null or not rowbell.owns(caller, class.oid) and not rowbell.is_rehearsal() then
    raise exception 'rowbell.publish: must be owner of table %', relation using errcode = 'insufficient_privilege';
  end if;
  -- A new id could be that of a table whose triggers were loaded.
  if not exists (select from rowbell.installation) then
    raise exception 'rowbell.publish: the schema rowbell was loaded without its data'
      using errcode = 'object_not_in_prerequisite_state', hint = 'Run rowbell migrate first.';
  end if;
  perform rowbell.publish_check_table(class);
  return class;
end $$;

-- Returns the publication that the options ask for, without storing it. Raises an error if they do not suit the table.
-- warns: false for the second check of one command, which would repeat a warning.
create or replace function rowbell.publish_checked(
  class pg_class, options jsonb, was rowbell.published, earlier rowbell.published, warns boolean)
returns rowbell.published
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  wanted rowbell.published := rowbell.publish_wanted(class, rowbell.publish_keep_access(earlier, options, warns));
begin
  -- The scope was not asked for but kept, and the table has yet to get its column.
  wanted.scope_lost := (options ->> 'scope' is null or rowbell.is_following() and was.scope_lost is true)
    and wanted.scope is not null and array_position(rowbell.table_columns(class.oid), wanted.scope) is null;
  if wanted.tenant <> was.tenant and rowbell.is_following() then
    raise warning 'rowbell: table % keeps the scope %, until it is published again', wanted.relation,
      quote_literal(was.tenant);
    wanted.tenant := was.tenant;
  end if;
  -- Tables that share a name share their event types, and so the option webhook.
  if wanted.tenant is not null and options ->> 'webhook' is null and earlier.webhook is not false then
    wanted.webhook := coalesce(
      (select p.webhook from rowbell.published p where p.name = wanted.name and p.tenant is not null limit 1),
      wanted.webhook);
  end if;
  perform rowbell.publish_check_options(wanted), rowbell.publish_check_hypertable(wanted);
  if rowbell.is_following() then   -- its options may name former and lost columns
    perform rowbell.publish_check_key(rowbell.published_to_capture(wanted, rowbell.table_columns(wanted.relation)));
  else
    perform rowbell.publish_check_columns(wanted);
    perform rowbell.publish_check_key(wanted);
    perform rowbell.publish_check_net(wanted);
  end if;

  wanted.id := was.id;
  wanted.shape := was.shape;
  wanted.former_names := case when rowbell.is_following() then was.former_names else '{}' end;
  wanted.function_oid := to_regprocedure(format('rowbell.capture_%s_insert()', was.id));
  return wanted;
end $$;

-- Warns if a table includes a column by a name that it no longer has.
create or replace function rowbell.publish_warn_former(publication rowbell.published) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  written constant rowbell.published := rowbell.published_written(publication);
  present constant text[] := rowbell.published_include(written, as_given => false);
  derived constant text[] := array(
    select unnest(rowbell.published_include(publication, as_given => false))
    except select unnest(rowbell.published_include(publication, as_given => true) || present) order by 1);
begin
  if derived <> '{}' then
    raise warning 'rowbell.publish: a type reads a column of table % by a former name, which a new database would not '
                  'know: write the new name in the types, or add % to its include, so that objects keep their names',
      publication.relation, array_to_string(derived, ',');
  end if;
  if rowbell.published_include(written, as_given => true) <> present then
    raise warning 'rowbell.publish: table % includes a column by a former name, which a new database would not know: '
                  'include %, and subscribers keep their names', publication.relation, array_to_string(present, ',');
  end if;
end $$;

-- Stores a checked publication, makes its capture functions, and tells subscribers what has changed. Returns its id.
-- missed: the table has had changes that were not captured.
create or replace function rowbell.publish_make(
  caller name, options jsonb, was rowbell.published, earlier rowbell.published, wanted rowbell.published,
  missed boolean)
returns int
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  types_owner name;
  subscribers int[];
  heir        regclass;
  clashes     jsonb[];
  known       text[];
begin
  perform pg_advisory_xact_lock(:LOCK_PUBLICATION, 0) where not rowbell.is_rehearsal();
  types_owner := rowbell.publish_check_name(caller, was, wanted);
  perform rowbell.publish_check_family(was, wanted), rowbell.publish_warn_rare(was, wanted);
  perform rowbell.publish_check_legacy(earlier, wanted, options)
    where earlier.id is not null and was.function_oid is null;
  perform rowbell.publish_tell_indexes(wanted);
  clashes := rowbell.publish_known_clashes(was, wanted);
  perform rowbell.publish_share_webhook(wanted);
  if wanted.key = '{}' and options ->> 'key' is null and wanted.capture = 'rows' and was.key is distinct from '{}' then
    raise warning 'rowbell.publish: table % has no primary key, so its events name no row, and it cannot be indexed',
      wanted.relation
      using hint = 'Add one and run rowbell table set TABLE --unset key, or give unique columns as its key.';
  end if;

  -- For an entry, its file or its command has derived the columns to watch (apply/plan_derived.sql).
  if wanted.watch is distinct from was.watch and wanted.watch is not null and not options ? 'is_entry'
     and not rowbell.is_following() then
    known := rowbell.change_begin(caller, rowbell.table_readers(earlier));
  end if;

  perform rowbell.reset_note() where was.function_oid is null;
  subscribers := rowbell.published_subscribers(earlier);
  perform rowbell.values_disinherit(was), rowbell.indexes_follow_renames(was);
  -- Stored values must not get the rights of a column to which the owner now gives their name.
  update rowbell.published p set reused_seq = (select q.last_value from rowbell.events_seq_seq q)
   where p.id = was.id
     and exists (select from unnest(was.include || wanted.include) as c
                  where rowbell.included_column(was, c) is distinct from rowbell.included_column(wanted, c)
                    and (c = any (was.include) or was.attnums ? c or was.renamed ? c));
  wanted.id := rowbell.publish_store(wanted, types_owner);
  perform rowbell.capture_create(wanted) where not rowbell.is_rehearsal();
  perform rowbell.track_table_check(caller, was, wanted, coalesce(options -> 'followers', '[]'));
  perform rowbell.routes_revive(wanted.name) where was.name is distinct from wanted.name;

  -- Rebuild the indexes, and record an event for each change that no trigger has reported.
  perform rowbell.publish_walk(was, wanted);
  -- A table that was made again may come from a reset, whose later migrations mend it.
  perform rowbell.change_end(caller, rowbell.table_readers(wanted), known, 'table ' || wanted.name, mildest => 'loss',
    refused => case when earlier.id is not distinct from was.id then 'loss' end::rowbell.severity)
    where known is not null;
  perform rowbell.scope_clashes_check(caller, wanted, clashes) where clashes is not null;
  perform rowbell.objects_follow_table(was, wanted) where not rowbell.is_rehearsal();
  perform rowbell.objects_warn(caller, was.name, coalesce(options -> 'followers', '[]'));
  if earlier.id is not null then
    perform rowbell.publish_tell_losses(caller, earlier, wanted, options, subscribers);
  end if;
  if was.tenant <> wanted.tenant then
    perform rowbell.published_tell_ddl(was, 'delete', 'the rows have left this scope');
  end if;
  if was.id is not null then
    was.name := wanted.name;
    was.scope := wanted.scope;
    was.scope_lost := wanted.scope_lost;
    was.tenant := wanted.tenant;
    perform rowbell.published_parts_tell(was);
  end if;
  perform rowbell.published_tell_sources(was, wanted) where not missed;
  perform rowbell.published_catch_up(wanted, missed);
  perform rowbell.published_note(wanted);

  if not rowbell.is_following() then   -- the owner has said which table is meant
    perform rowbell.publish_warn_former(wanted);
    for heir in select * from rowbell.published_heirs(was) loop
      raise warning 'rowbell.publish: table % has a former name of table %, and stays unpublished', heir,
        wanted.relation;
    end loop;
    update rowbell.published p set former_names = '{}' where p.id = wanted.id and p.former_names <> '{}';
  end if;
  return wanted.id;
end $$;

-- INTERNAL for everybody. It checks its caller's rights itself.
-- Publishes one of the caller's tables, except for its triggers. `changed` says whether the options or the capture
-- functions differed from the stored ones. With dry_run they are not stored, so a new table has no `id` yet.
create or replace function rowbell.publish_as(
  relation regclass, options jsonb, dry_run boolean, out id int, out changed boolean,
  ticket text default rowbell.caller_ticket(), kept bigint default rowbell.lastval_kept())
language plpgsql security definer set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  caller  constant name := rowbell.caller_of(ticket, 'rowbell.publish');
  class   constant pg_class := rowbell.publish_class(caller, relation);
  was     constant rowbell.published := rowbell.published_of(relation);
  earlier constant rowbell.published := case
    when was.id is not null then was
    else rowbell.published_abandoned(coalesce(options ->> 'name', class.relname), relation) end;
  wanted  constant rowbell.published := rowbell.publish_checked(class, options, was, earlier, warns => dry_run);
  missed  constant boolean := rowbell.publish_missed(was, wanted);
begin
  id := was.id;
  changed := (was = wanted and not missed and rowbell.shape_rewrites(was, rowbell.published_shape(was)) = '{}'
              and rowbell.capture_is_current(wanted) and not rowbell.capture_lacks_copier(was)) is not true;
  if not changed then
    perform rowbell.published_catch_up(wanted);
  elsif not dry_run then
    id := rowbell.publish_make(caller, options, was, earlier, wanted, missed);
  end if;
  perform rowbell.lastval_put(kept);
end $$;
