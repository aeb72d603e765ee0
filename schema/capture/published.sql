-- Maps publications to the tables of this database.
--
-- A dump keeps the names of tables, columns and functions, but changes OIDs and column numbers. After a restore, the old numbers may
-- belong to other objects. So rowbell.published stores names, and uses numbers (relation_oid, function_oid, attnums, parts) only to
-- follow renames. The numbers are trusted while they match both the capture functions and the table.
--
-- A name or a number may now refer to a table that was never published. So the table must also have the trigger that calls the
-- publication's capture function. Only the table's owner or a restore can have created that trigger.

-- INTERNAL for dispatcher, operator.
-- The candidate tables of a publication: at most one by OID and one by name. known: the stored numbers are valid in this database.
-- proven: the table has the trigger. In plain SQL, each statement that reads published_tables would plan this again.
create or replace function rowbell.published_candidates(p rowbell.published)
returns table (relation oid, known boolean, proven boolean)
language plpgsql stable rows 1 cost 10000 set search_path = pg_catalog, pg_temp
set plan_cache_mode = force_generic_plan set enable_seqscan = off set jit = off as $$ begin
  return query with found as (
    select c.oid, true as known
      from pg_proc f join pg_class c on c.oid = (p).relation_oid
     where f.oid = (p).function_oid and f.pronamespace = 'rowbell'::regnamespace and f.proname = 'capture_' || (p).id || '_insert'
       and ((p).cluster <> rowbell.cluster_id()) is not true
    union all
    select c.oid, false from pg_class c   -- a join may read the tables of this name in all schemas
     where c.relname = (p).relation_name and c.relnamespace = (select n.oid from pg_namespace n where n.nspname = (p).relation_schema))
  select distinct on (v.oid) v.oid, v.known,
         exists (select from pg_trigger g join pg_proc f on f.oid = g.tgfoid
                  where g.tgrelid = v.oid and g.tgname = '~rowbell_truncate' and f.pronamespace = 'rowbell'::regnamespace
                    and f.proname = 'capture_' || (p).id || '_truncate')
           or (p).function_oid is not distinct from 0   -- only in a plan's rehearsal, which makes no triggers
    from found v join pg_class c on c.oid = v.oid
   where c.relkind in ('r', 'p') and c.relpersistence <> 't'
     and has_table_privilege(c.oid, 'select') is not null   -- not dropped since the snapshot
   order by v.oid, v.known desc;
end $$;

-- INTERNAL for dispatcher, operator.
-- rowbell.published with each publication's current table (relation; NULL if not found). Numbers from another database are omitted. All
-- code that acts on a published table reads this function.
create or replace function rowbell.published_tables() returns setof rowbell.published
language sql stable
begin atomic
  select f.relation::regclass, t.name, t.key, t.scope, t.soft_delete, t.watch, case when f.known then t.attnums else '{}' end, t.webhook, t.id,
         t.relation_schema, t.relation_name, case when f.known then t.relation_oid end, case when f.known then t.function_oid end, t.parts, t.capture, t.lastval,
         t.subscope, t.shape, t.former_names, t.scope_lost, t.tenant, t.include, t.context, t.sources, t.renamed, t.reused_seq, t.cluster,
         t.net, t.shared
    from rowbell.published t
    left join lateral (select c.relation, c.known from rowbell.published_candidates(t) c where c.proven order by c.known desc limit 1) f on true;
end;

-- The top-level tables that have a publication's triggers: the published table, detached partitions, and tables restored from another
-- installation.
create or replace function rowbell.published_carriers(published_id int) returns table (relation oid)
language sql stable
begin atomic
  with carriers as (
    select g.tgrelid from pg_proc f join pg_trigger g on g.tgfoid = f.oid
     where f.pronamespace = 'rowbell'::regnamespace and f.proname = 'capture_' || published_id || '_truncate' and g.tgname = '~rowbell_truncate')
  select c.tgrelid from carriers c where not exists (select from pg_inherits i join carriers a on a.tgrelid = i.inhparent where i.inhrelid = c.tgrelid);
end;

-- The publications that have the number or the name of one of these tables. Finding a publication's table is slow, so only these are tried.
-- Many tables can have one name, so the index must get the schema too: a join would check it afterwards.
create or replace function rowbell.published_ids(relations oid[]) returns int[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return array(select o.id from rowbell.published o where o.relation_oid = any (relations)
               union
               select o.id from unnest(relations) as r
                cross join lateral (select c.relname, (select n.nspname from pg_namespace n where n.oid = c.relnamespace)
                                      from pg_class c where c.oid = r offset 0) t
                cross join lateral (select k.id from rowbell.published k where k.relation_name = t.relname and k.relation_schema = t.nspname offset 0) o);
end $$;

-- Finds the publication of a table for publish and unpublish, even if its triggers are missing. The id is NULL if none is found.
create or replace function rowbell.published_of(relation oid) returns rowbell.published
language plpgsql stable set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  p   rowbell.published;
  ids constant int[] := rowbell.published_ids(array[relation]);
begin
  select t.* into p from rowbell.published_tables() t where t.id = any (ids) and t.relation = published_of.relation;
  if not found and ids <> '{}' then
    select t.* into p from rowbell.published_tables() t join rowbell.published o on o.id = t.id cross join lateral rowbell.published_candidates(o) c
     where t.id = any (ids) and t.relation is null and c.relation = published_of.relation order by c.known desc, t.id limit 1;
    if found then
      p.relation := published_of.relation;
    end if;
  end if;
  return p;
end $$;

-- INTERNAL for operator.
-- The current names of the captured columns (column_names.sql). NULL means that the column is lost.
create or replace function rowbell.published_columns(p rowbell.published) returns table (was name, now name)
language sql stable
begin atomic
  select w.name, (rowbell.column_trail(p, t.columns, w.name))[1]
    from rowbell.table_columns((p).relation) as t (columns)
   cross join (select distinct c as name from unnest(rowbell.published_uses(p)) as c) w;
end;

-- INTERNAL for everybody. Public functions call it with their caller's rights.
-- The OIDs and names of a table's descendants, including foreign tables, but not the chunks of a hypertable.
create or replace function rowbell.published_parts(root oid) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if not exists (select from pg_inherits i where i.inhparent = root) then
    return '{}'::jsonb;
  end if;
  return (
    with recursive below as (
      select i.inhrelid from pg_inherits i where i.inhparent = root and not i.inhdetachpending
      union select i.inhrelid from pg_inherits i join below b on i.inhparent = b.inhrelid where not i.inhdetachpending)
    select coalesce(jsonb_object_agg(c.oid::bigint, format('%I.%I', n.nspname, c.relname)), '{}')
      from below b join pg_class c on c.oid = b.inhrelid join pg_namespace n on n.oid = c.relnamespace
     where c.relkind in ('r', 'p', 'f') and c.relpersistence <> 't' and n.nspname <> :CHUNK_SCHEMA);
end $$;

-- The descendants that were added (create) or removed (delete) since the last report. Compares names if the stored OIDs are not valid.
create or replace function rowbell.published_parts_changed(p rowbell.published) returns table (part oid, name text, op text)
language sql stable
begin atomic
  with present as (select key, value from jsonb_each_text(rowbell.published_parts((p).relation))),
  told as (select key, value from jsonb_each_text((p).parts))
  select n.key::oid, n.value, 'create' from present n
   where (p).parts is not null
     and not exists (select from told t where case when (p).function_oid is null then t.value = n.value else t.key = n.key end)
  union all
  select t.key::oid, t.value, 'delete' from told t
   where (p).relation is not null
     and not exists (select from present n where case when (p).function_oid is null then t.value = n.value else t.key = n.key end);
end;

-- Sends one event for the whole collection, in each of its scopes, like a TRUNCATE. If the table was made again without its scope
-- column, tenants are told only when it has one; chr(31) is a scope that none has (see capture_scope_sql).
create or replace function rowbell.published_tell(p rowbell.published, event_op text) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  whole constant text := case when p.scope_lost and (rowbell.published_to_capture(p, rowbell.table_columns(p.relation))).scope_lost
                              then chr(31) else rowbell.published_whole_scope(p) end;
begin
  perform pg_current_xact_id();   -- before the event takes its seq: the low-water mark depends on this order
  insert into rowbell.events (type_id, scope, key, op, subject)
    select t.id, whole, null, event_op, rowbell.published_subject(p) from rowbell.event_types t
     where t.type = p.name || '.' || event_op;
  if found and rowbell.relays_sleep() then
    perform rowbell.wake_relay() from rowbell.installation i where i.wake = 'notify';
  end if;
end $$;

-- Marks this session's last event as a DDL event (routing/ddl_events.sql). The arguments are those of rowbell.rewrites.
create or replace function rowbell.ddl_note(
  published_id int, cause text, columns text[] default null, suspects text[] default null)
returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  insert into rowbell.rewrites (event_seq, published_id, columns, suspects, cause)
  values (currval('rowbell.events_seq_seq'), published_id, columns, suspects, cause) on conflict do nothing;
end $$;

-- Sends a DDL event for the whole collection.
create or replace function rowbell.published_tell_ddl(
  p rowbell.published, event_op text, cause text, columns text[] default null, suspects text[] default null)
returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.published_tell(p, event_op);
  perform rowbell.ddl_note(p.id, cause, columns, suspects);
end $$;

-- Returns the columns that say which row an event is about, whose it is, and whether it exists.
create or replace function rowbell.published_address(p rowbell.published) returns text[]
language sql stable
return array_remove((p).key || (p).scope || (p).subscope || (p).soft_delete, null)::text[];

-- False if no row was ever stored in a table. An empty one may have been truncated, or emptied and vacuumed. Reading
-- its size needs a lock, for which we do not wait (base/table_locks.sql).
create or replace function rowbell.may_have_had_rows(relation oid) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp set lock_timeout = '1ms' as $$
begin
  return (select c.relkind = 'f'
                 or c.relkind = 'r' and (c.relfilenode <> c.oid or c.reltuples >= 0 or pg_relation_size(c.oid) > 0)
            from pg_class c where c.oid = relation);
exception when lock_not_available then
  return true;
end $$;

-- Reports added and removed partitions with a collection event. Skips added partitions that never had rows. A removed one is always
-- reported, since it may have been emptied later. Stores the new list. It depends only on the catalog, so any role may trigger it.
create or replace function rowbell.published_parts_tell(p rowbell.published) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.published_tell_ddl(p, c.op, case c.op when 'delete' then 'a partition was removed'
                                                        else 'a partition was added that may have rows' end)
     from (select distinct d.op from rowbell.published_parts_changed(p) d
            where d.op = 'delete' or rowbell.may_have_had_rows(d.part) order by d.op desc) c;
  update rowbell.published o set parts = rowbell.published_parts(p.relation)
   where o.id = p.id and o.parts is distinct from rowbell.published_parts(p.relation);
end $$;

-- A table's name with its schema, quoted whatever the session's settings. NULL if a part is NULL.
create or replace function rowbell.qualified_name(schema_name name, table_name name) returns text
language sql immutable
return '"' || replace(schema_name, '"', '""') || '"."' || replace(table_name, '"', '""') || '"';

-- INTERNAL for everybody. Public functions call it with their caller's rights.
-- True while follow_ddl publishes a table again, and not its owner.
create or replace function rowbell.is_following() returns boolean
language sql stable
return current_setting('rowbell.following', true) is not distinct from 'on';

-- Stores the current names and numbers. The capture functions must exist.
create or replace function rowbell.published_note(p rowbell.published) returns void
language sql
begin atomic
  update rowbell.published o
     set relation_schema = n.nspname, relation_name = c.relname, relation_oid = c.oid,
         function_oid = to_regprocedure(format('rowbell.capture_%s_insert()', (p).id)),
         former_names = array(select unnest(o.former_names || rowbell.qualified_name(o.relation_schema, o.relation_name))
                              except values (rowbell.qualified_name(n.nspname, c.relname)), (null) order by 1),
         attnums = rowbell.table_attnums(c.oid), renamed = rowbell.published_renames(p), cluster = rowbell.cluster_id()
    from pg_class c join pg_namespace n on n.oid = c.relnamespace where o.id = (p).id and c.oid = (p).relation;
end;

-- INTERNAL for everybody. Public functions call it with their caller's rights.
-- Whether a table's events may be sent to webhooks if rowbell.publish is not told.
create or replace function rowbell.webhook_default() returns boolean
language sql stable security definer set search_path = pg_catalog, pg_temp
return coalesce((select d.webhook from rowbell.publish_defaults d), true);

-- PUBLIC for operator.
-- Chooses whether the events of a newly published table may go to webhooks.
-- It holds for later calls of rowbell.publish.
create or replace function rowbell.set_webhook_default(allowed boolean) returns void
language sql security definer set search_path = pg_catalog, pg_temp
begin atomic
  insert into rowbell.publish_defaults (webhook) values (allowed) on conflict (singleton) do update set webhook = excluded.webhook;
end;
