-- What a framework's schema file must carry. A dump without data (a framework's structure.sql) has no rows, but it has
-- comments. The comments of the capture functions name their table's options (capture/capture.sql). The comment of
-- structure_note has the event types, and seed.sql reads it.

-- Returns the event types that belong to the application's structure: the types of tables, and the types whose owners
-- may publish. Every login can read a comment, so the types that other roles declare stay out.
create or replace function rowbell.structure_types()
returns table (id int, type text, description text, webhook boolean, of_table boolean)
language sql stable
begin atomic
  select t.id, t.type, t.description, t.webhook, true from rowbell.event_types t where t.published_id is not null
  union all
  select t.id, t.type, t.description, t.webhook, false from rowbell.event_types t
   where t.published_id is null
     and t.owner = any (array(select r.rolname from pg_proc f cross join pg_roles r
                               where f.pronamespace = 'rowbell'::regnamespace and f.proname = 'publish'
                                 and has_function_privilege(r.oid, f.oid, 'execute')));
end;

-- Returns the sources of object types, with those of a loaded dump that wait until their tables are published again.
-- A dump does not say which columns were derived, so a type whose root has such columns names its own.
create or replace function rowbell.structure_sources() returns table (type text, source jsonb)
language sql stable
begin atomic
  select t.type, case when o.source ? 'of' then rowbell.source_written(o.source)
                      when rowbell.published_derived(p) ? 'include'
                      then jsonb_build_object('columns', o.settings -> 'fields') || o.source else o.source end
    from rowbell.object_types o join rowbell.event_types t on t.id = o.type_id
    left join rowbell.published p on p.name = o.source ->> 'from' and p.tenant is null
  union all
  select d.type, d.source from rowbell.dumped_sources d;
end;

-- Returns the statement that gives a type its source.
create or replace function rowbell.source_command(type text, source jsonb) returns text
language sql stable
return format('select rowbell.set_type_source(%L, %L)', type, source);

-- Returns the comment for structure_note: JSON with the default of webhook, and one line for each type. It has the
-- types' ids, because capture functions contain them. It has no owners, because they differ between developers.
create or replace function rowbell.structure_text() returns text
language sql stable
return (select format(e'{"webhook_default": %s, "types": [\n%s\n]}',
                      coalesce((select d.webhook::text from rowbell.publish_defaults d), 'null'),
                      string_agg((to_jsonb(t) || coalesce(to_jsonb(s), '{}'))::text, e',\n' order by t.id))
          from rowbell.structure_types() t left join rowbell.structure_sources() s on s.type = t.type);

-- Stores structure_text as the comment of this function. A transaction that adds a type has the publication lock
-- already, so this adds no wait.
create or replace function rowbell.structure_note() returns void
language plpgsql set search_path = pg_catalog, pg_temp set jit = off as $$
begin
  if not exists (select from rowbell.installation)   -- seed.sql has not read it yet
     or rowbell.structure_text() = obj_description('rowbell.structure_note()'::regprocedure, 'pg_proc') then
    return;
  end if;
  perform pg_advisory_xact_lock(:LOCK_PUBLICATION, 0);
  execute format('comment on function rowbell.structure_note() is %L', rowbell.structure_text());
end $$;

-- The trigger function that updates the comment of structure_note for a deleted type, a source or a default.
create or replace function rowbell.structure_changed() returns trigger
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.structure_note();
  return null;
end $$;

-- The trigger function that updates the comment of structure_note when types are added or changed. Writing the whole
-- text for each new table would take quadratic time, so a table's types are appended.
create or replace function rowbell.structure_types_changed() returns trigger
language plpgsql set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  note  text;
  added text;
begin
  if not exists (select from changed) or rowbell.is_rehearsal() then
    return null;
  end if;
  if tg_op = 'INSERT' and not exists (select from changed t where t.published_id is null or t.published_id = -1)
     and (select count(*) from rowbell.event_types t where t.id >= (select min(c.id) from changed c))
         = (select count(*) from changed) then
    perform pg_advisory_xact_lock(:LOCK_PUBLICATION, 0);
    note := obj_description('rowbell.structure_note()'::regprocedure, 'pg_proc');
    select string_agg(to_jsonb(t)::text, e',\n' order by t.id) into added
      from (select c.id, c.type, c.description, c.webhook, true as of_table from changed c) t;
  end if;
  if right(note, 4) = e'}\n]}' then
    execute format('comment on function rowbell.structure_note() is %L', left(note, -3) || e',\n' || added || e'\n]}');
  else
    perform rowbell.structure_note();
  end if;
  return null;
end $$;

create or replace trigger structure_types_added after insert on rowbell.event_types referencing new table as changed
  for each statement execute function rowbell.structure_types_changed();
create or replace trigger structure_types_changed after update on rowbell.event_types referencing new table as changed
  for each statement execute function rowbell.structure_types_changed();
create or replace trigger structure_changed after delete on rowbell.event_types
  for each statement execute function rowbell.structure_changed();
create or replace trigger structure_changed after insert or update or delete on rowbell.publish_defaults
  for each statement execute function rowbell.structure_changed();
create or replace trigger structure_changed after insert or update of source or delete on rowbell.object_types
  for each row when (not rowbell.is_rehearsal()) execute function rowbell.structure_changed();
create or replace trigger structure_changed after delete on rowbell.dumped_sources
  for each row when (not rowbell.is_rehearsal()) execute function rowbell.structure_changed();

-- Returns the id that a table's publication had in the database from which a dump without data was made, or NULL. If
-- publish takes this id again, it replaces the loaded functions, and the next dump equals the loaded one. A detached
-- partition has the same triggers, so the capture function's comment must name this table.
create or replace function rowbell.structure_published_id(relation regclass) returns int
language sql stable set search_path = pg_catalog, pg_temp
return (select n.id
          from pg_trigger g join pg_proc f on f.oid = g.tgfoid
         cross join lateral (select substring(f.proname, '^capture_([0-9]{1,9})_truncate$')::int as id) n
         where g.tgrelid = structure_published_id.relation and g.tgname = '~rowbell_truncate'
           and f.pronamespace = 'rowbell'::regnamespace
           and starts_with(regexp_replace(obj_description(f.oid, 'pg_proc'), '^[^(]*', ''),
                           format('(%L,', structure_published_id.relation))
           and not exists (select from rowbell.published p where p.id = n.id)
           and not exists (select from rowbell.event_types t where t.published_id = n.id));

-- PUBLIC
-- Returns the statements that declare this database's types and publish its tables in a new installation, for a schema
-- file without triggers (schema.rb of Rails). A table whose triggers are missing is included. A table of migrations is
-- not, because such a file does not create it. It needs the rights of the schema's owner.
create or replace function rowbell.structure() returns setof text
language plpgsql stable set search_path = pg_catalog, pg_temp
set quote_all_identifiers = off set row_security = off set jit = off as $$
begin
  return query select format('select rowbell.set_webhook_default(%s)', d.webhook::text) from rowbell.publish_defaults d;
  return query
    select format('select rowbell.declare_type(%L, %L, webhook => %s)', t.type, t.description, t.webhook::text)
      from rowbell.structure_types() t
     where not t.of_table and not starts_with(t.type, 'rowbell.')
     order by t.type collate "C";
  return query
    select s.command
      from rowbell.published_tables() p
     cross join lateral (select c.relation from rowbell.published_candidates(p) c
                          order by c.proven desc, c.known desc limit 1) c
     cross join rowbell.publish_command(jsonb_populate_record(p, jsonb_build_object('relation', c.relation::bigint)))
       as s (command)
     where not exists (select from rowbell.framework_tables(array[c.relation]) f where f.holds = 'migrations')
     order by s.command collate "C";
  return query
    select rowbell.source_command(s.type, s.source)
      from rowbell.structure_sources() s join rowbell.structure_types() t on t.type = s.type
     order by s.source ? 'of', s.type collate "C";
end $$;
