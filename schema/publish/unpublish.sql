-- rowbell.unpublish. Like publish, it runs as the table's owner, who alone may drop the triggers.

-- INTERNAL for everybody. It checks its caller's rights itself.
-- Returns the id of the publication of one of the caller's tables, or NULL if the table is not published.
create or replace function rowbell.unpublish_find_as(
  relation regclass, ticket text default rowbell.caller_ticket())
returns int
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  caller constant name := rowbell.caller_of(ticket, 'rowbell.unpublish');
begin
  if not rowbell.owns(caller, relation) then
    raise exception 'rowbell.unpublish: must be owner of table %', relation using errcode = 'insufficient_privilege';
  end if;
  return (rowbell.published_of(relation)).id;
end $$;

-- INTERNAL for everybody. It checks its caller's rights itself.
-- Deletes the publication of one of the caller's tables, with its functions. It fails if a trigger still uses them.
-- Also notes that the table is meant to make no events, even if it was not published.
create or replace function rowbell.unpublish_as(
  relation regclass, ticket text default rowbell.caller_ticket())
returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  published_id constant int := rowbell.unpublish_find_as(relation, ticket);
  was          rowbell.published;
begin
  if published_id is not null then
    delete from rowbell.published p where p.id = published_id returning p.* into was;
    was.relation := relation;
    perform rowbell.indexes_follow_renames(was) from rowbell.published_candidates(was) c
      where c.relation = was.relation and c.known;
    perform rowbell.objects_warn(pg_get_userbyid(c.relowner), was.name) from pg_class c where c.oid = relation;
    perform rowbell.capture_drop(published_id);
  end if;
  insert into rowbell.unpublished (relation_schema, relation_name, number, catalog)
    select n.nspname, c.relname, c.oid::bigint, rowbell.catalog_id()
      from pg_class c join pg_namespace n on n.oid = c.relnamespace where c.oid = relation
    on conflict (relation_schema, relation_name) do update set number = excluded.number, catalog = excluded.catalog;
end $$;

-- PUBLIC for publish.
-- Stops capturing a table. Events captured so far are still delivered. Returns false if the table was not published.
-- Readers and writers wait for 0.1 s at a time (rowbell.lock_gently).
create or replace function rowbell.unpublish(relation regclass) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  lock_timeout constant text := current_setting('lock_timeout');
  -- NULL without Citus. Citus must drop the triggers of a table's shards too, and our functions only here.
  citus    constant jsonb := (
    select jsonb_object_agg(s, current_setting(s))
      from unnest('{citus.enable_unsafe_triggers, citus.enable_manual_changes_to_shards,
                    citus.enable_ddl_propagation}'::text[]) as s
     where to_regclass('pg_catalog.pg_dist_partition') is not null);
  found_id int;
  targets  oid[];
  drops    text[];
  ddl      text;
begin
  if relation is null then
    raise exception 'rowbell.unpublish: relation is NULL' using errcode = 'null_value_not_allowed';
  end if;
  found_id := rowbell.unpublish_find_as(relation);
  -- Find all triggers of this publication, also on former partitions and children. Find all capture triggers on this
  -- table too, even if they come from a restored dump of another installation.
  select coalesce(array_agg(distinct g.tgrelid), '{}'),
         coalesce(array_agg(format('drop trigger if exists %I on %s', g.tgname, g.tgrelid::regclass)), '{}')
    into targets, drops
    from pg_trigger g join pg_proc f on f.oid = g.tgfoid
   where not g.tgisinternal and g.tgparentid = 0 and f.pronamespace = 'rowbell'::regnamespace
     and (f.proname ~ format('^capture_%s(_|$)', found_id)
          or f.proname in ('capture_moves', 'capture_late')
             and g.tgargs = convert_to(rowbell.version_tag(found_id, 'update')::text, 'UTF8') || decode('00', 'hex')
          or f.proname ~ '^capture_([0-9]+|moves|late)(_|$)'
             and g.tgrelid in (select r from rowbell.publish_relations(relation) as r));
  -- Dropping a trigger stops readers, too. Each partition has a copy of the row trigger, even if it has no other.
  targets := targets || array(select r from rowbell.publish_relations(relation) as r
                               where drops <> '{}' and rowbell.is_partitioned(relation) and r <> all (targets));
  perform set_config(key, 'on', true) from jsonb_each_text(citus);
  perform rowbell.lock_gently(targets, 'access exclusive');
  perform set_config('lock_timeout', '1s', true);
  foreach ddl in array drops loop
    execute ddl;
  end loop;
  perform set_config(key, 'off', true) from jsonb_each_text(citus);
  perform rowbell.unpublish_as(relation);
  perform set_config(key, value, true) from jsonb_each_text(citus);
  perform set_config('lock_timeout', lock_timeout, true);
  return found_id is not null;
end $$;
