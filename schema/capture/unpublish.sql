-- rowbell.unpublish. Like publish, it runs as the table's owner and makes calls for the rest (publish.sql).

-- The steps of unpublish that need the schema's owner (arguments.step). `look` finds the publication. `remove` deletes it, and fails if
-- its triggers still exist. Both return its id, or NULL if the table is not published.
create or replace function rowbell.unpublish_as(caller name, arguments jsonb) returns jsonb
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  p rowbell.published;
begin
  if not rowbell.owns(caller, (arguments ->> 'relation')::oid) then
    raise exception 'rowbell.unpublish: must be owner of table %', (arguments ->> 'relation')::oid::regclass using errcode = 'insufficient_privilege';
  end if;
  p := rowbell.published_of((arguments ->> 'relation')::oid);
  if p.id is not null and arguments ->> 'step' = 'remove' then
    delete from rowbell.published o where o.id = p.id;
    execute format('drop function if exists %s', rowbell.capture_functions(p.id));
  end if;
  return to_jsonb(p.id);
end $$;

-- PUBLIC
-- Stops capturing. Events captured so far are still delivered. False: it was not published. Readers and writers wait for 0.1 s at a time
-- (rowbell.lock_gently).
create or replace function rowbell.unpublish(relation regclass) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  lock_timeout constant text := current_setting('lock_timeout');
  call     jsonb := jsonb_build_object('relation', relation::oid::bigint::text, 'step', 'look');
  found_id jsonb;
  targets  oid[];
  drops    text[];
  ddl      text;
begin
  if relation is null then
    raise exception 'rowbell.unpublish: relation is NULL' using errcode = 'null_value_not_allowed';
  end if;
  insert into rowbell.calls (name, arguments) values ('unpublish', call) returning result into found_id;
  -- All triggers of this publication, also on former partitions and children, and all capture triggers on this table, also those from a
  -- restored dump of another installation.
  select coalesce(array_agg(distinct g.tgrelid), '{}'),
         coalesce(array_agg(format('drop trigger if exists %I on %s', g.tgname, g.tgrelid::regclass)), '{}')
    into targets, drops
    from pg_trigger g join pg_proc f on f.oid = g.tgfoid
   where not g.tgisinternal and f.pronamespace = 'rowbell'::regnamespace
     and (f.proname ~ format('^capture_%s(_|$)', found_id)
          or f.proname ~ '^capture_[0-9]+(_|$)' and g.tgrelid in (select r from rowbell.publish_relations(relation) as r));
  -- Dropping a trigger stops readers, too.
  perform rowbell.lock_gently(targets, 'access exclusive');
  perform set_config('lock_timeout', '1s', true);
  foreach ddl in array drops loop
    execute ddl;
  end loop;
  if found_id is not null then
    insert into rowbell.calls (name, arguments) values ('unpublish', call || '{"step": "remove"}');
  end if;
  perform set_config('lock_timeout', lock_timeout, true);
  return found_id is not null;
end $$;
