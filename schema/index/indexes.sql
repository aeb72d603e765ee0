-- The tables of an index subscription, and their rebuild.

-- Queues a walk of one table for an index subscription, and returns its event. `noted` is added to the event's data.
create or replace function rowbell.queue_walk(s rowbell.subscriptions, table_name text, noted jsonb default '{}') returns bigint
language sql
return (rowbell.queue_direct(s, rowbell.direct_events(
          s, 'rowbell.index.rebuild', array[table_name], array[noted || jsonb_build_object('table', table_name)])))[1];

-- INTERNAL for operator.
-- The tables of an index subscription.
create or replace function rowbell.index_tables(subscription int) returns setof rowbell.published
language sql stable
begin atomic
  select p.* from rowbell.published_tables() p
   where cardinality(p.key) > 0 and exists (select from rowbell.event_types t join rowbell.routes r on r.type_id = t.id
                                             where t.published_id = p.id and r.subscription_id = subscription and not r.joined);
end;

-- Notes the present columns of each table that is new to an index without `columns`, in settings.kept_columns. Its
-- documents never get others, so a column that a migration adds cannot leak. A note outlives its table's publication,
-- because a migration may make the table again.
create or replace function rowbell.index_keep_columns(subscription int, tables rowbell.published[]) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if rowbell.is_rehearsal() then
    return;
  end if;
  update rowbell.subscriptions s
     set settings = s.settings || jsonb_build_object('kept_columns',
                                                     t.kept || coalesce(s.settings -> 'kept_columns', '{}'))
    from (select jsonb_object_agg(p.name, array_remove(rowbell.table_columns(p.relation), null)) as kept
            from unnest(tables) p where p.relation is not null) t
   where s.id = subscription and not s.settings ? 'columns'
     and exists (select from jsonb_object_keys(t.kept) as name where s.settings -> 'kept_columns' -> name is null);
end $$;

-- Moves these notes to a table's new published name.
create or replace function rowbell.indexes_follow_name(former text, present text) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  update rowbell.subscriptions s
     set settings = jsonb_set(s.settings #- array['kept_columns', former], array['kept_columns', present],
                              s.settings -> 'kept_columns' -> former)
   where former <> present and not rowbell.is_rehearsal() and s.kind = 'index'
     and s.settings -> 'kept_columns' ? former;
end $$;

-- Adds the new names of a table's columns to these notes, while the publication still has their former numbers. Its
-- callers hold locks that others need, so it hardly waits.
create or replace function rowbell.indexes_follow_renames(publication rowbell.published) returns void
language plpgsql set search_path = pg_catalog, pg_temp set lock_timeout = '100ms' as $$
declare
  columns constant name[] := rowbell.table_columns(publication.relation);
begin
  if publication.id is null or rowbell.is_rehearsal() then
    return;
  end if;
  update rowbell.subscriptions s set settings = jsonb_set(s.settings, array['kept_columns', publication.name], k.kept)
    from (select i.id, jsonb_agg(case when present <> e.names ->> 0 then to_jsonb(present) || e.names else e.names end
                                 order by e.place) as kept
            from rowbell.subscriptions i
           cross join jsonb_array_elements(i.settings -> 'kept_columns' -> publication.name)
                        with ordinality as e (names, place)
           cross join rowbell.column_kept(publication, columns, e.names) as present
           where i.kind = 'index' group by i.id) k
   where s.id = k.id and s.settings -> 'kept_columns' -> publication.name <> k.kept;
end $$;

-- Queues a walk for each table of an index subscription. Rows: table and event.
create or replace function rowbell.queue_walks(s rowbell.subscriptions) returns table (name text, event bigint)
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  return query select p.name, rowbell.queue_walk(s, p.name) from rowbell.index_tables(s.id) p order by p.name;
end $$;

-- Makes the next writes overwrite every document of an engine that keeps versions. A stored version can be above the event sequence,
-- for example after a restore that follow_database cannot detect.
create or replace function rowbell.raise_versions(s rowbell.subscriptions) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if s.settings ->> 'target' in ('opensearch', 'elasticsearch') then
    perform rowbell.raise_seq();
  end if;
end $$;

-- INTERNAL for everybody. It checks its caller's rights itself.
-- Does the work of rowbell.rebuild_index.
create or replace function rowbell.rebuild_index_as(
  subscription text, ticket text default rowbell.caller_ticket(), kept bigint default rowbell.lastval_kept())
returns table (name text, event bigint)
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  caller constant name := rowbell.caller_of(ticket, 'rowbell.rebuild_index');
  target constant rowbell.subscriptions := rowbell.subscription_require(caller, subscription);
begin
  if target.kind <> 'index' then
    raise exception 'rowbell.rebuild_index: % is not an index', quote_literal(subscription) using errcode = 'undefined_object';
  end if;
  perform rowbell.raise_versions(target);
  return query select * from rowbell.queue_walks(target);
  perform rowbell.lastval_put(kept);
end $$;

-- PUBLIC for index, operator.
-- Queues an online rebuild of each table of an index subscription. Rows: table and event.
create or replace function rowbell.rebuild_index(subscription text) returns table (name text, event bigint)
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  return query select * from rowbell.rebuild_index_as(subscription);
end $$;
