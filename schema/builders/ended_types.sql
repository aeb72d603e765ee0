-- A type ends as it begins, at a seq. Its definition moves to rowbell.ended_types, and stays there with its builder
-- until the changes up to that seq are built.

-- Gives the tables of ended types the names that they have now, since nobody can edit these types any more.
create or replace function rowbell.ended_types_follow_names() returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  update rowbell.ended_types d
     set settings = jsonb_set(d.settings, '{joined}', x.nodes),
         source = jsonb_set(d.source, '{from}', x.nodes #> '{0,name}')
    from rowbell.ended_types o cross join lateral (
      select jsonb_agg(n.node || jsonb_strip_nulls(jsonb_build_object('name', p.name)) order by n.place) as nodes
        from jsonb_array_elements(o.settings -> 'joined') with ordinality as n (node, place)
        left join rowbell.event_types t on t.type = (n.node ->> 'name') || '.update'
        left join rowbell.published p on p.id = t.published_id) x
   where o.ctid = d.ctid and x.nodes <> d.settings -> 'joined';
end $$;

-- Keeps the definition that a type has had until now. `tracker` goes on with the same roots, and may have yet to begin.
create or replace function rowbell.object_type_end(was rowbell.object_types, tracker int default null) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  next rowbell.trackers;
begin
  -- Until this commits, it must not pass a difference that the former definition no longer sends.
  select * into next from rowbell.trackers t where t.subscription_id = tracker for no key update;
  -- An earlier definition with the same beginning has had no change.
  delete from rowbell.ended_types d
   where (d.subscription_id, d.type_id, d.after_seq) = (was.subscription_id, was.type_id, was.after_seq);
  insert into rowbell.ended_types (type_id, subscription_id, source, settings, after_seq, until_seq, doubts_until)
    select was.type_id, was.subscription_id, was.source, was.settings, was.after_seq, rowbell.ended_later(),
           was.doubts_until
     where was.type_id is not null
       and not (was.source ? 'track' and next.begun_at is not null and next.shape is null);   -- see tracker_fork
  update rowbell.ended_types d set successor = tracker
   where d.type_id = was.type_id and d.until_seq = rowbell.ended_later();
  perform rowbell.ended_types_hand_over(tracker) where tracker is null or next.begun_at is not null;
  perform rowbell.ended_types_follow_names();
end $$;

-- Returns the seq after which a new type of a builder begins. Types that this transaction has just ended may be its
-- former names, so it begins where they end, and no change of another transaction falls in between or gets both.
create or replace function rowbell.object_type_begin(builder int) returns bigint
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  ended constant bigint := (select min(d.until_seq) from rowbell.ended_types d
                             where d.subscription_id = builder and d.ended_by = pg_current_xact_id()
                               and d.successor is null);
begin
  if ended is null or exists (select from rowbell.events e
                               where e.seq > ended and e.xact = pg_current_xact_id() and e.key is not null
                                 and (e.data ? 'repair') is not true) then   -- a tracker's own job is no change
    return coalesce(pg_sequence_last_value('rowbell.events_seq_seq'), 0);
  end if;
  update rowbell.ended_types d set until_seq = ended
   where d.subscription_id = builder and d.ended_by = pg_current_xact_id() and d.successor is null;
  return ended;
end $$;

-- True while a change of an ended type waits for a relay or its builder, or one of its events waits for a relay.
create or replace function rowbell.ended_type_has_work(ended rowbell.ended_types) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  routed constant int[] := array(
    select r.type_id from rowbell.routes r where r.subscription_id = ended.subscription_id);
begin
  if ended.until_seq = rowbell.ended_later() then
    return true;
  elsif exists (select from rowbell.trackers t where t.subscription_id = ended.subscription_id
                   and (t.begun_at is null or t.problem is not null)) then
    return false;   -- it sends nothing, and nobody can edit it any more
  end if;
  return rowbell.tracker_has_work(ended.subscription_id, ended.until_seq, with_failed => true)
      or exists (select from rowbell.jobs j where j.subscription_id = ended.subscription_id
                    and j.event_seq between ended.after_seq + 1 and ended.until_seq
                    and (select e.data from rowbell.events e where e.seq = j.event_seq) is null)
      or exists (select from rowbell.jobs_waiting j where j.subscription_id = ended.subscription_id
                    and j.event_seq between ended.after_seq + 1 and ended.until_seq and j.state <> 'cancelled')
      or exists (select from rowbell.events_set_aside a
                  where a.event_seq between ended.after_seq + 1 and ended.until_seq
                    and (select e.type_id from rowbell.events e where e.seq = a.event_seq) = any (routed))
      or exists (select from rowbell.events e
                  where e.fanned_out_at is null and e.poisoned_at is null and e.retry_at is null
                    and e.seq >= (select rowbell.events_start())
                    and (e.seq <= ended.until_seq and e.type_id = any (routed)
                         or e.type_id = ended.type_id and rowbell.may_have_document(e)));
end $$;

-- Removes the ended types whose changes are all built, and the builders that have no other. The first call that sees
-- a type notes which writers may still commit a change of it.
create or replace function rowbell.ended_types_prune() returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  ended rowbell.ended_types;
begin
  foreach ended in array array(
      select d from rowbell.ended_types d
       where rowbell.writers_ended(d.writers_below) and not rowbell.ended_type_has_work(d)) loop
    exit when not pg_try_advisory_xact_lock(:LOCK_PUBLICATION, 0);   -- after the search: new subscriptions wait for it
    delete from rowbell.ended_types d where d = ended;
    perform rowbell.builder_follow_types(ended.subscription_id);
    perform rowbell.routes_drop_kept(array[t.type]) from rowbell.event_types t
      where t.id = ended.type_id and not exists (select from rowbell.ended_types d where d.type_id = ended.type_id);
  end loop;
  -- After a restore to another server, the stored transaction may lie in the future.
  update rowbell.ended_types d set writers_below = pg_current_xact_id()
   where d.writers_below is null or d.writers_below > pg_snapshot_xmax(pg_current_snapshot());
end $$;
