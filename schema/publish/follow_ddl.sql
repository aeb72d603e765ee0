-- Publishes a table again when the application's DDL has changed it.

-- Returns the options with which a table is published again unasked. Its columns stay as they were given, because a
-- migration often gives a name to another column in its next statement. A dropped soft-delete column is not kept, so
-- that events go on naming their rows.
create or replace function rowbell.followed_options(publication rowbell.published) returns jsonb
language sql stable
return rowbell.published_settings(publication) - 'lost' || jsonb_build_object(
  'key', (publication).key, 'scope', (publication).scope, 'subscope', coalesce((publication).subscope, '{}'),
  'watch', (publication).watch,
  'soft_delete', case when rowbell.published_settings(publication) ->> 'soft_delete' is not null
                      then (publication).soft_delete end,
  'include', array(select concat_ws('=', c.name, nullif(c.source, c.name))
                     from unnest((publication).include, (publication).sources) as c (name, source)));

-- INTERNAL for everybody. It checks its caller's rights itself.
-- Returns the caller's publications that cover these relations, with their followed_options. `lost` lists dropped
-- columns, and `gone` former partitions and children. Also records events for rewritten tables and for attached and
-- detached partitions, of any owner.
create or replace function rowbell.published_now_as(
  relations oid[], ticket text default rowbell.caller_ticket(), kept bigint default rowbell.lastval_kept())
returns setof jsonb
language plpgsql security definer set search_path = pg_catalog, pg_temp
set jit = off set enable_seqscan = off set plan_cache_mode = force_generic_plan as $$
declare
  caller      constant name := rowbell.caller_of(ticket);
  changed     constant text[] := relations::text[];
  above       constant oid[] := array(
    with recursive above as (
      select unnest(relations) as relation
      union select i.inhparent from pg_inherits i join above a on i.inhrelid = a.relation)
    select a.relation from above a);
  -- A part that has left has no parent any more. After a restore, the stored numbers of parts mean nothing.
  ids         constant int[] := rowbell.published_ids(above) || array(
    select o.id from rowbell.published o
     where o.parts <> '{}'
       and (o.parts ?| changed
            or (select true from pg_trigger g
                 where g.tgrelid = o.relation_oid and g.tgfoid = o.function_oid limit 1) is null));
  gone        text[];
  publication rowbell.published;
begin
  for publication in
      select t.* from rowbell.published_tables() t
       where t.id = any (ids)
         and (t.relation = any (above)
              or t.relation is not null and (t.parts ?| changed or t.function_oid is null)) loop
    gone := array(select d.part from rowbell.published_parts_changed(publication) d join pg_class c on c.oid = d.part
                   where d.op = 'delete' and publication.function_oid is not null);
    perform rowbell.published_parts_tell(publication);
    perform rowbell.published_catch_up(publication);
    continue when not rowbell.owns(caller, publication.relation);
    return next rowbell.followed_options(publication) || jsonb_build_object(
      'relation', publication.relation::oid::text, 'gone', gone,
      'lost', rowbell.published_settings(publication) -> 'lost');
  end loop;
  perform rowbell.lastval_put(kept);
end $$;

-- INTERNAL for everybody. The event triggers of follow_ddl call it as the role that alters a table.
-- Follows the application's migrations: renamed tables and columns, dropped columns, attached and detached partitions.
-- It never fails the application's command; a failure becomes a warning.
create or replace function rowbell.follow_tables(relations oid[]) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  was         constant text := current_setting('lock_timeout');
  publication record;
  target      record;
begin
  -- Keep waits short, because other sessions wait for the command's locks.
  if was::interval not between '1 ms' and '1 s' then
    perform set_config('lock_timeout', '1s', true);
  end if;
  perform set_config('rowbell.following', 'on', true);   -- see publish_triggers
  for publication in
      select r.*, n - '{relation,lost,gone}'::text[] as options
        from rowbell.published_now_as(relations) n
       cross join jsonb_to_record(n) as r (relation oid, scope name, lost name[], gone oid[]) loop
    if exists (select from rowbell.publish_relations(publication.relation) r join pg_trigger g on g.tgrelid = r
                where g.tgrelid = any (relations) and starts_with(g.tgname, '~rowbell')
                  and g.tgenabled in ('D', 'R')) then
      raise warning 'rowbell: changes of table % are not captured while its triggers are disabled',
        publication.relation::regclass;
    end if;
    begin
      perform rowbell.publish_exactly(publication.relation, publication.options);
      if publication.lost is not null then
        raise warning 'rowbell: table % is now captured without its column %', publication.relation::regclass,
          array_to_string(publication.lost, ', ')
          || case when publication.scope = any (publication.lost)
                  then '. It was its scope, so no tenant gets its changes until you choose another' else '' end;
      end if;
    exception when others then
      raise warning 'rowbell: cannot follow the change of table %: %', publication.relation::regclass, sqlerrm
        using hint = 'Call rowbell.set_published for it.';
    end;
    -- The command has already locked the detached tables.
    for target in
        select g.tgrelid::regclass as relation, g.tgname from pg_trigger g join pg_proc f on f.oid = g.tgfoid
         where g.tgrelid = any (publication.gone)
           and f.pronamespace = 'rowbell'::regnamespace and f.proname ~ '^capture_([0-9]+_|moves$|late$)' loop
      begin
        execute format('drop trigger %I on %s', target.tgname, target.relation);
      exception when others then
        raise warning 'rowbell: trigger % on % is left: %', target.tgname, target.relation, sqlerrm;
      end;
    end loop;
  end loop;
  perform set_config('rowbell.following', '', true), set_config('lock_timeout', was, true);
end $$;

-- The event trigger function that follows the tables that a command has created or altered. A failure is a warning.
create or replace function rowbell.on_ddl() returns event_trigger
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  relations constant oid[] := array(select c.objid from pg_event_trigger_ddl_commands() c
                                     where c.classid = 'pg_class'::regclass
                                       and c.schema_name is distinct from 'pg_temp');
begin
  -- With --no-roles, a role may have no access to the schema. Such a role has published nothing.
  if relations <> '{}' and has_schema_privilege('rowbell', 'usage')
     and current_setting('rowbell.following', true) is distinct from 'triggers' then
    perform rowbell.follow_tables(relations);
  end if;
exception when others then
  raise warning 'rowbell: cannot follow the change of a table: %', sqlerrm;
end $$;

-- The event trigger function that follows dropped tables and columns. A failure is a warning.
create or replace function rowbell.on_drop() returns event_trigger
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  -- on_ddl follows ALTER TABLE, but a column is also dropped when its type is dropped.
  relations constant oid[] := array(select d.objid from pg_event_trigger_dropped_objects() d
                                     where not d.is_temporary
                                       and (d.object_type in ('table', 'foreign table')
                                            or d.object_type = 'table column' and tg_tag <> 'ALTER TABLE'));
begin
  if relations <> '{}' and has_schema_privilege('rowbell', 'usage') then
    perform rowbell.follow_tables(relations);
  end if;
exception when others then
  raise warning 'rowbell: cannot follow the removal of a table: %', sqlerrm;
end $$;

-- PUBLIC for everybody.
-- Installs event triggers that publish altered tables again and report attached and detached partitions, or removes
-- them if `follow` is false. It is optional, and needs a superuser.
create or replace function rowbell.follow_ddl(follow boolean default true) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  drop event trigger if exists rowbell_follow_ddl;
  drop event trigger if exists rowbell_follow_drop;
  if follow then
    create event trigger rowbell_follow_ddl on ddl_command_end
      when tag in ('ALTER TABLE', 'CREATE TABLE', 'ALTER FOREIGN TABLE', 'CREATE FOREIGN TABLE')
      execute function rowbell.on_ddl();
    create event trigger rowbell_follow_drop on sql_drop execute function rowbell.on_drop();
  end if;
end $$;
