-- Lets subscribers catch up when a table's rows change without a write. No trigger fires then, so the catalog is
-- compared with the shape that was stored at the last look. Dispatchers look every few seconds, and so do publish and
-- follow_ddl. In doubt, an event is sent.

-- Returns all names by which options and subscriptions may know some columns.
create or replace function rowbell.columns_aliases(publication rowbell.published, columns text[]) returns text[]
language sql stable strict
return array(select distinct c
               from unnest(columns || rowbell.included_names(publication)
                           || rowbell.published_uses(publication)::text[]) c
              where rowbell.included_column(publication, c) = any (columns));

-- Sends the collection event for rows that have changed without a write, and notes why. The columns `culprits` have
-- other values, and `suspects` may have. NULL stands for anything.
create or replace function rowbell.published_tell_rewrite(
  publication rowbell.published, culprits text[], suspects text[])
returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.published_tell_ddl(
    publication, 'update',
    coalesce('a migration gave other values to the column ' || array_to_string(culprits, ', '),
             'changes may have been missed while the table lacked its triggers or a column'),
    rowbell.columns_aliases(publication, culprits), rowbell.columns_aliases(publication, suspects));
end $$;

-- Tells of the names that new options give to other columns, or to a column after theirs was lost.
create or replace function rowbell.published_tell_sources(was rowbell.published, wanted rowbell.published) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.published_tell_rewrite(wanted, array_agg(source::text), array_agg(source::text))
     from unnest(wanted.include) as given cross join rowbell.included_column(wanted, given) as source
    where given = any (was.include) and source is not null
      and source is distinct from rowbell.included_column(was, given)
   having count(*) > 0;
end $$;

-- Returns the indexes that get events of a publication. A table without a key has no documents.
create or replace function rowbell.published_indexes(publication rowbell.published) returns setof rowbell.subscriptions
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return query
  select s.* from rowbell.subscriptions s
   where cardinality(publication.key) > 0 and s.kind = 'index'
     and s.id in (select r.subscription_id from rowbell.event_types t join rowbell.routes r on r.type_id = t.id
                   where t.type in (publication.name || '.create', publication.name || '.update',
                                    publication.name || '.delete')
                     and not r.joined);
end $$;

-- Returns the indexes whose documents have other fields in this shape.
create or replace function rowbell.shape_stale_indexes(publication rowbell.published, shape jsonb)
returns setof rowbell.subscriptions
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return query
  select s.* from rowbell.shape_changed_columns(publication, shape) as changed
   cross join rowbell.published_indexes(publication) s
   where changed <> '{}'
     and (case when s.settings ? 'columns'
               then rowbell.index_columns(s.settings) && rowbell.shape_other_columns(publication, shape)
               else rowbell.columns_kept(s.settings, publication) && changed
                    or jsonb_path_query_array(s.settings -> 'kept_columns' -> publication.name, '$[*][*]') ?| changed
          end) is not false;
end $$;

-- Sends a collection event or queues walks if a change of the table's shape needs them, and then stores the new shape.
-- missed: send the event in any case. The function depends only on the catalog, so any role may trigger it. It never
-- waits: the next look finds what it skips.
create or replace function rowbell.published_catch_up(publication rowbell.published, missed boolean default false)
returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  present   constant jsonb := rowbell.published_shape(publication);
  rewritten text[];
begin
  if present = publication.shape and not missed then
    return;
  end if;
  begin
    select o.shape into publication.shape from rowbell.published o where o.id = publication.id
       for no key update skip locked;
  exception when serialization_failure then
    return;
  end;
  if not found then
    return;
  end if;
  -- Chunks are no parts of a publication: they need no triggers, and there may be thousands.
  if publication.shape -> 'function' = present -> 'function'
     and not present -> 'storage' ?& array(select jsonb_object_keys(publication.shape -> 'storage'))
     and rowbell.hypertable_of(publication.relation) is not null then
    perform rowbell.published_tell_ddl(publication, 'delete', 'a chunk was dropped');
  end if;
  rewritten := case when not missed then rowbell.shape_rewrites(publication, present) end;
  if rewritten is distinct from '{}' then
    perform rowbell.published_tell_rewrite(publication, rowbell.shape_culprits(publication, present, rewritten),
                                           rewritten);
  else
    perform rowbell.queue_walk(s, publication.name) from rowbell.shape_stale_indexes(publication, present) s;
    perform rowbell.join_follow_table(publication, rowbell.shape_other_columns(publication, present));
    perform rowbell.trackers_wake(array[publication.name]);
  end if;
  update rowbell.published o
     set shape = present,
         reused_seq = case when rowbell.names_reused(publication)
                           then (select q.last_value from rowbell.events_seq_seq q) else o.reused_seq end
   where o.id = publication.id and o.shape is distinct from present;
end $$;

-- True if the subscribers of a name may have missed changes, which capture will see from now on. `was` is the table's
-- publication until now.
create or replace function rowbell.publish_missed(was rowbell.published, publication rowbell.published) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  is_followed constant boolean := rowbell.is_following();
begin
  -- Event types outlive their publication.
  if (was.name, was.tenant) is distinct from (publication.name, publication.tenant) then
    return exists (select from rowbell.event_types t
                    where t.type = publication.name || '.update' and t.published_id <> -1)   -- -1: see seed.sql
       and (publication.tenant is null
            or exists (select from rowbell.publish_relations(publication.relation) r
                        where rowbell.may_have_had_rows(r)));
  end if;
  -- published_parts_tell reports new partitions. follow_ddl has called that function already, and enables no trigger.
  return (rowbell.published_to_capture(was, rowbell.table_columns(was.relation))).scope_lost
         and not (rowbell.published_to_capture(publication, rowbell.table_columns(publication.relation))).scope_lost
      or rowbell.shape_rewrites(was, rowbell.published_shape(was)) is null
      or exists (
        select from rowbell.publish_relations(publication.relation) r
         where (select count(*) from pg_trigger g
                 where g.tgrelid = r
                   and g.tgname in ('~rowbell_insert', '~rowbell_update', '~rowbell_delete', '~rowbell_truncate')
                   and (g.tgenabled in ('O', 'A') or is_followed)) < 4
           and (r = publication.relation or not is_followed and rowbell.may_have_had_rows(r)
                                            and r not in (select d.part from rowbell.published_parts_changed(was) d)));
end $$;

-- True if a table has most of the columns of a published one.
create or replace function rowbell.table_resembles(publication rowbell.published, other oid) returns boolean
language sql stable
return (select 2 * count(a.attname) > count(*)
          from jsonb_object_keys((publication).shape -> 'columns') k
          left join pg_attribute a on a.attrelid = other and a.attname = k::name);

-- Returns the tables that seem to have replaced a published table, as an online migration does: it makes a copy and
-- swaps the names. Such a table has a former name of the published one, most of its columns, and no capture triggers.
create or replace function rowbell.published_heirs(publication rowbell.published) returns setof regclass
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return query
  select distinct c.oid::regclass
    from unnest(publication.former_names
                || rowbell.qualified_name(publication.relation_schema, publication.relation_name)) as f (name)
   cross join parse_ident(f.name) as i (parts)
   -- `offset 0` keeps these lookups by key. A join may read the tables and triggers of all tenants.
   cross join lateral (
     select k.oid, k.relkind from pg_class k
      where k.relname = i.parts[2]::name
        and k.relnamespace = (select n.oid from pg_namespace n where n.nspname = i.parts[1]::name) offset 0) c
   where c.oid is distinct from publication.relation and c.relkind in ('r', 'p')
     and not exists (select from pg_trigger g where g.tgrelid = c.oid and starts_with(g.tgname, '~rowbell') offset 0)
     and rowbell.table_resembles(publication, c.oid);
end $$;

-- True if a table was restored or renamed, or has other columns or another owner, since it was last noted. These
-- two do not count while an upgrade has yet to renew the table (capture_renew.sql).
create or replace function rowbell.published_has_moved(publication rowbell.published) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return publication.relation is not null
     and (publication.function_oid is null
          or rowbell.oid_if_named(publication.relation, publication.relation_name, publication.relation_schema) is null
          or ((publication.attnums, publication.cluster)
                is distinct from (rowbell.table_attnums(publication.relation), rowbell.cluster_id())
              or rowbell.capture_lacks_copier(publication))
             and exists (select from rowbell.capture_made m where m.published_id = publication.id));
end $$;

-- Reports those of these publications whose tables changed without a write. Notes the names and numbers of tables that
-- have moved, and writes their capture functions again, unless another session publishes. It changes no option.
create or replace function rowbell.published_follow_some(ids int[]) returns void
language plpgsql set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  room        int := 50;   -- tables for this call, because new subscriptions wait for its lock
  moved_id    int;
  publication rowbell.published;
begin
  for moved_id in select t.id from rowbell.published_tables() t
                   where t.id = any (ids) and t.relation is not null
                     and exists (select from rowbell.published_parts_changed(t)) loop
    perform from rowbell.published o where o.id = moved_id for no key update skip locked;
    perform rowbell.published_parts_tell(t) from rowbell.published_tables() t where t.id = moved_id and found;
  end loop;
  perform rowbell.published_catch_up(t) from rowbell.published_tables() t
    where t.id = any (ids) and t.relation is not null;
  for moved_id in select t.id from rowbell.published_tables() t
                   where t.id = any (ids) and rowbell.published_has_moved(t) loop
    exit when room = 0 or not pg_try_advisory_xact_lock(:LOCK_PUBLICATION, 0);
    -- Its owner may have published it before we had the lock.
    select * into publication from rowbell.published_tables() t where t.id = moved_id and t.relation is not null;
    continue when not found;
    begin
      perform rowbell.published_parts_tell(publication);   -- the loop above may have skipped it
      if publication.function_oid is null or not rowbell.capture_is_current(publication)
         or rowbell.capture_lacks_copier(publication) then
        perform rowbell.capture_create(publication);
        room := room - 1;
      end if;
      perform rowbell.values_disinherit(publication);
      -- A change since the look above must not be noted before it is reported.
      perform rowbell.indexes_follow_renames(publication), rowbell.published_note(publication)
        where publication.shape = rowbell.published_shape(publication);
    exception when others then
      raise warning 'rowbell: table % is not followed: %', publication.relation, sqlerrm;   -- rowbell doctor names it
    end;
  end loop;
end $$;

-- The same for all publications.
create or replace function rowbell.published_follow() returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.published_follow_some(array(select p.id from rowbell.published p));
end $$;
