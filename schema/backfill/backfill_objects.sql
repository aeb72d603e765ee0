-- The backfill of tracked types. It has one walk for each tracker, which is named after a type. The walk reads the
-- tracker's copies, and no table of the application. Each copy becomes an object event with the op `read`.
--
-- It takes no lock of the tracker. An event that a copy lacks is later than the copy's event_seq. It is also later than
-- the walk's version_mark, because the walk has waited for older transactions. A read has the higher of the two as its
-- version, which therefore lies between the events that its copy contains and all others (G11).

-- Returns the tracked types under which a subscription can get existing objects. Of a tracker's types that want an
-- object, the one with the lowest `place` sends it. With a `serializer`, that worker makes the events of `type`.
create or replace function rowbell.backfill_types(target rowbell.subscriptions)
returns table (tracker int, type text, declared rowbell.object_types, place bigint,
               serializer rowbell.subscriptions)
language plpgsql stable rows 3 set search_path = pg_catalog, pg_temp as $$
begin
  return query
    select (o.declared).subscription_id, o.type, o.declared, row_number() over (
             partition by (o.declared).subscription_id
             order by (o.worker).id nulls first, (o.declared).source ?| '{condition,becomes}',
                      not rowbell.object_takes(o.declared, 'create'), o.type collate "C"), o.worker
      from (select t.type, t.declared, null::rowbell.subscriptions as worker from rowbell.subscribed_objects(target) t
             where t.in_scope and rowbell.object_has_reads(t.declared)
            union all
            select s.sent_type, s.declared, s.worker from rowbell.backfill_serializers(target, null) s) o;
end $$;

-- True if a user's text names one of these types of a tracker, or their root. NULL names all.
create or replace function rowbell.backfill_names_tracker(target rowbell.subscriptions, tracker_id int, wanted text)
returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return exists (
    select from rowbell.backfill_types(target) t
     where t.tracker = tracker_id and (t.type = wanted or rowbell.backfill_is_named(
             rowbell.published_named((t.declared).source ->> 'from'), wanted)));
end $$;

-- Queues a walk for each tracker that `wanted` names. Returns their number, and how many of them were under way.
create or replace function rowbell.backfill_start_objects(
  caller name, target rowbell.subscriptions, wanted text, out walks int, out going int)
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  chosen record;
  denied text;
begin
  walks := 0;
  going := 0;
  for chosen in select t.*, rowbell.type_sources(t.declared) as sources from rowbell.backfill_types(target) t
                 where t.place = 1 and rowbell.backfill_names_tracker(target, t.tracker, wanted) loop
    denied := rowbell.document_denied(coalesce(chosen.serializer, target), chosen.sources);
    if denied is not null and wanted is null and '*' = any (target.types) then   -- as in objects_require_open
      raise warning 'rowbell.backfill: type % is left out: %', chosen.type, denied;
      continue;
    elsif not rowbell.acts_as(caller, target.owner) and rowbell.sources_denied(caller, chosen.sources) is not null then
      -- Operators see the keys of all events, and would learn which objects meet a condition.
      denied := format('must be a member of role %I, or be allowed to read the object''s columns', target.owner);
    end if;
    if denied is not null then
      raise exception 'rowbell.backfill: type %: %', chosen.type, denied using errcode = 'insufficient_privilege';
    elsif (chosen.declared).source ? 'condition' then
      raise warning 'rowbell.backfill: type % sends only the objects that meet its condition without a change',
        chosen.type;
    end if;
    walks := walks + 1;
    going := going + (not rowbell.backfill_add_walk(target.id, chosen.type, null, chosen.tracker, 0))::int;
  end loop;
end $$;

-- Returns the tracker of a walk, its root, and the text that backfill_shape has for a table. All are NULL if the
-- subscription no longer gets the objects. A type can get another tracker, and a tracker's type another name.
create or replace function rowbell.backfill_tracker(
  target rowbell.subscriptions, walk rowbell.index_walks, out tracker_id int, out root text, out shape text)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  chosen  record;
  stored  rowbell.trackers;
begin
  select t.tracker as id, min((t.declared).source ->> 'from') as root_name,
         jsonb_agg(jsonb_build_array(t.type, rowbell.object_operations(t.declared),
                                     rowbell.object_condition(t.declared)::text) order by t.place) as types
    into chosen from rowbell.backfill_types(target) t
   group by t.tracker having t.tracker = walk.tracker_id or bool_or(t.type = walk.name)
   order by bool_or(t.type = walk.name) desc limit 1;
  if found then
    tracker_id := chosen.id;
    stored := (select t from rowbell.trackers t where t.subscription_id = chosen.id);
    root := chosen.root_name;
    shape := jsonb_build_array(chosen.id, extract(epoch from stored.begun_at), stored.shape, chosen.types,
                               target.scope, target.condition::text)::text;
  end if;
end $$;

-- Returns at most `most` copies of a tenant, or of all for NULL, that follow a key.
create or replace function rowbell.backfill_copies(tracker int, tenant text, after_key text, most int)
returns setof rowbell.tracked_copies
language plpgsql stable set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
begin
  if tenant is null then
    return query select * from rowbell.tracked_copies c
                  where c.subscription_id = tracker and c.key >= coalesce(after_key, '')
                    and c.key is distinct from after_key and c.object is not null
                  order by c.key limit most;
  else
    -- Unlike =, a range keeps the tenant in the sort order, which only one index has.
    return query select * from rowbell.tracked_copies c
                  where c.subscription_id = tracker and c.scope is not null
                    and (split_part(c.scope, chr(31), 1), c.key) >= (tenant, coalesce(after_key, ''))
                    and split_part(c.scope, chr(31), 1) <= tenant
                    and c.key is distinct from after_key and c.object is not null
                  order by split_part(c.scope, chr(31), 1), c.key limit most;
  end if;
end $$;

-- Returns the plan with which a tracker's copies are sent, or raises why they cannot be.
create or replace function rowbell.backfill_plan(target rowbell.subscriptions, tracker rowbell.trackers)
returns rowbell.object_plan
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  plan  constant rowbell.object_plan := (rowbell.object_plans(tracker.subscription_id))[1];
  problem constant text := coalesce(plan.problem, tracker.problem, rowbell.document_denied(target, plan.sources));
begin
  if problem is not null then
    raise exception '%', rowbell.worded_for_type(problem) using errcode = 'object_not_in_prerequisite_state';
  end if;
  return plan;
end $$;

-- True if a tracker has its copies, and knows their present shape. It notices a migration or a restore only at its next
-- job, so it gets one otherwise.
create or replace function rowbell.backfill_is_ready(tracker rowbell.trackers, plan rowbell.object_plan) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  builder constant int := tracker.subscription_id;
begin
  if tracker.shape = rowbell.track_shape(plan) and exists (
       select from rowbell.trackers t join rowbell.tracked_copies c using (subscription_id)
        where t.subscription_id = builder and t.begun_at = tracker.begun_at and c.key = rowbell.track_witness()) then
    return true;
  end if;
  perform rowbell.tracker_wake(builder) where not exists (
    select from rowbell.job_states j where j.subscription_id = builder and j.state not in ('poisoned', 'cancelled'));
  return false;
end $$;

-- Records the read of a copy, under the first of the types that wants its object: as a create, or as an update that
-- changes nothing. `seq` is NULL if none does. is_doubtful: that is so because a condition had no result.
create or replace function rowbell.backfill_record(
  target rowbell.subscriptions, plan rowbell.object_plan, types rowbell.object_types[], copy rowbell.tracked_copies,
  version_mark bigint, out seq bigint, out is_doubtful boolean)
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  most     constant int := rowbell.object_most_bytes();
  kept     constant record := rowbell.track_compare(plan, copy, null);
  side     rowbell.object_change := rowbell.object_change_of(null, null, copy.key, is_wanted => false);
  declared rowbell.object_types;
begin
  side.object := rowbell.object_known(plan.declared, kept.object);
  side.old := side.object;
  <<choice>>
  foreach declared in array types loop
    foreach side.op in array '{create,update}'::text[] loop
      side.is_wanted := rowbell.track_wants(declared, null, side, '{}');
      is_doubtful := side.is_wanted is null or is_doubtful and not side.is_wanted;
      exit choice when side.is_wanted;
    end loop;
  end loop;
  if side.is_wanted is not true then
    return;
  elsif octet_length(side.object::text) > most then
    side.object := rowbell.object_cut(side.object, most);
  end if;
  seq := (rowbell.direct_events(
    target, (select t.type from rowbell.event_types t where t.id = declared.type_id),
    array[(plan.root).name || '/' || copy.key], array[jsonb_build_object('key', copy.key, 'op', 'read')],
    scopes => array[copy.scope]))[1];
  insert into rowbell.event_values (event_seq, new)
    values (seq, array[rowbell.object_document(plan.members, side.object, case
                         when copy.event_seq > version_mark then rowbell.row_version(copy.event_seq, 1, 1)
                         else rowbell.row_version(version_mark, 0, 0) end),
                       rowbell.sources_note(kept.sources), to_jsonb(now())]);
end $$;

-- INTERNAL for dispatcher.
-- Makes events and jobs of at most `most` copies, and saves the walk. Returns the number of jobs.
create or replace function rowbell.backfill_queue_objects(subscription int, most int) returns bigint
language plpgsql security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
declare
  most_looked constant int := 1000;
  room     int := 2097152;
  walk     rowbell.index_walks := rowbell.backfill_reading(subscription);
  target   constant rowbell.subscriptions := (select s from rowbell.subscriptions s where s.id = subscription);
  types    constant rowbell.object_types[] := array(
    select t.declared from rowbell.backfill_types(target) t
     where t.tracker = walk.tracker_id and (t.serializer).id is null order by t.place);
  reader   constant rowbell.subscriptions := (
    select coalesce(t.serializer, target) from rowbell.backfill_types(target) t
     where t.tracker = walk.tracker_id and t.place = 1);
  page     constant int := case when (types[1]).source ?| '{condition,becomes}' then most_looked
                                else least(most + 1, most_looked) end;
  source   record;
  tracker  rowbell.trackers;
  plan     rowbell.object_plan;
  copy     rowbell.tracked_copies;
  copies   rowbell.tracked_copies[];
  recorded record;
  seqs     bigint[] := '{}'::bigint[];
  refused  text[] := '{}'::text[];
  looked   int := 0;
  stops    boolean;
begin
  select b.shape, (select t from rowbell.trackers t where t.subscription_id = b.tracker_id) as tracker
    into source from rowbell.backfill_tracker(target, walk) b;
  tracker := source.tracker;
  if walk.shape is distinct from source.shape then
    return 0;   -- the next step starts again
  end if;
  plan := rowbell.backfill_plan(reader, tracker);
  stops := not rowbell.backfill_is_ready(tracker, plan)
           or tracker.moved_tenants is not null and (target.scope = any (tracker.moved_tenants)) is not false;
  for copy in select * from rowbell.backfill_copies(walk.tracker_id, target.scope, walk.after_key, page)
               where not stops loop
    -- A copy of a former shape gets its new members without an event, so a read must wait for them.
    stops := cardinality(seqs) >= most or room <= 0 or copy.shape <> tracker.shape and copy.failed_seq is null;
    exit when stops;
    recorded := rowbell.backfill_record(target, plan, types, copy, walk.version_mark);
    if recorded.seq is not null then
      seqs := seqs || recorded.seq;
    elsif recorded.is_doubtful then
      refused := refused || (left(copy.key, 80) || ': the condition of its type is neither true nor false');
    end if;
    room := room - octet_length(copy.object::text);
    looked := looked + 1;
    walk.after_key := copy.key;
    copies := array_append(copies, copy);
  end loop;
  if stops and looked = 0 then
    perform rowbell.backfill_wait(target.id, format('%s to copy the objects', (
      select s.name from rowbell.subscriptions s where s.id = walk.tracker_id)));
    return 0;
  end if;
  walk.after_key := case when stops or looked = page then walk.after_key end;
  return rowbell.backfill_save(target, walk, seqs, looked, refused, rowbell.backfill_ask(target, plan, copies));
end $$;
