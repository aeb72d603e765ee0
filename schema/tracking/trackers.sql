-- The state of a tracker: its walks, its beginning, its problems and its tick. Whoever changes it, or the tracker's
-- copies and due roots, holds the lock on its row of rowbell.trackers.
--
-- Dispatchers come only for jobs. So while a tracker has work of its own, it has one job for that, the *tick*.

-- Makes a due root that is not stored yet. Its tenant is a guess, which only decides whose turn it takes.
create or replace function rowbell.due_root(
  key text, first_seq bigint, last_seq bigint, tenant text default '', root_seq bigint default null)
returns rowbell.due_roots
language sql immutable
return row(null, key, tenant, first_seq, last_seq, null, null, root_seq)::rowbell.due_roots;

-- Returns the key of the one row that a tracker always has among its copies. If it is gone, they were lost. No root has
-- this key, because a key's % is encoded.
create or replace function rowbell.track_witness() returns text
language sql immutable
return '%';

-- Raises the alert for a tracker's problem. Each problem but a new baseline does so at most once an hour.
create or replace function rowbell.track_alert(tracker int, type text, problem text, reason text) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_variable
begin
  update rowbell.trackers t set alerted = t.alerted || jsonb_build_object(problem, now())
   where t.subscription_id = tracker
     and (problem <> 'baseline' and (t.alerted ->> problem)::timestamptz > now() - interval '1 hour') is not true;
  perform rowbell.alert_record('rowbell.tracking.problem', type,
                               jsonb_build_object('type', type, 'problem', problem, 'reason', reason)) where found;
end $$;

-- Records the event for a job that a tracker gives itself, and returns its seq. The job makes these roots due, for the
-- changes from `first_seq` to `last_seq`. A tick has none.
create or replace function rowbell.track_job_event(
  tracker int, keys text[], first_seq bigint default null, last_seq bigint default null, scope text default null)
returns bigint
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  target constant rowbell.subscriptions := (select s from rowbell.subscriptions s where s.id = tracker);
  root   constant text := (select o.source ->> 'from' from rowbell.built_types() o
                            where o.subscription_id = tracker limit 1);
  key    constant text := case cardinality(keys) when 1 then keys[1] else '*' end;
begin
  return (rowbell.direct_events(
    target, root || '.update', array[root || '/' || key],
    array[jsonb_strip_nulls(jsonb_build_object(
      'repair', target.name, 'keys', keys, 'causes', nullif(array[first_seq, last_seq], '{null,null}')))],
    array[key], array[scope], 'update'))[1];
end $$;

-- Gives a tracker a job, so that it notices a new shape. Unlike a tick, this needs no lock.
create or replace function rowbell.tracker_wake(tracker int) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.queue_direct(s, array[rowbell.track_job_event(tracker, '{}')])
     from rowbell.subscriptions s where s.id = tracker and not rowbell.is_rehearsal();
end $$;

-- The same for each tracker that reads one of these tables.
create or replace function rowbell.trackers_wake(table_names text[]) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.tracker_wake(o.subscription_id) from rowbell.object_types o
    where o.source ? 'track' and table_names && rowbell.object_tables(o) group by o.subscription_id;
end $$;

-- Makes sure that a tracker has a tick at that time or before. NULL: it needs none. The jobs `ending` do not count.
create or replace function rowbell.track_tick(tracker int, due timestamptz, ending bigint[] default '{}') returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  tick bigint := (select t.tick_seq from rowbell.trackers t where t.subscription_id = tracker);
begin
  if due is not null and tick <> all (ending) and exists (
       select from rowbell.jobs j where j.subscription_id = tracker and j.event_seq = tick
       union all
       select from rowbell.jobs_waiting w where w.subscription_id = tracker and w.event_seq = tick
          and (w.state = 'held' or w.run_at <= greatest(due, clock_timestamp()) and w.state <> 'cancelled')) then
    return;
  end if;
  delete from rowbell.jobs_waiting d where d.ctid = (
    select w.ctid from rowbell.jobs_waiting w where w.subscription_id = tracker and w.event_seq = tick
       for update skip locked);
  if due is null then
    return;
  end if;
  tick := rowbell.track_job_event(tracker, '{}');
  update rowbell.trackers t set tick_seq = tick where t.subscription_id = tracker;
  if due <= clock_timestamp() then
    perform rowbell.queue_direct(s, array[tick]) from rowbell.subscriptions s where s.id = tracker;
  else
    perform rowbell.queue_direct_later(tracker, tick, due);
  end if;
end $$;

-- Returns when work is due that was first asked for at `since`, and again now. It rests at most five times `settle`.
create or replace function rowbell.track_due_at(since timestamptz, settle interval) returns timestamptz
language sql stable
return least(statement_timestamp() + settle, since + 5 * settle);

-- Asks for a walk, for the event `cause` or else 0. A walk that is under way is finished first, or frequent bulk writes
-- would keep it from the last rows. A walk reads the roots that have copies, and then the other rows of the table.
create or replace function rowbell.track_walk_ask(tracker int, cause bigint, settle interval) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  update rowbell.trackers t
     set walk_phase = 'copies', walk_seq = least(t.walk_seq, cause), rows_done = 0,
         walk_asked_at = coalesce(t.walk_asked_at, statement_timestamp()),
         walk_due_at = rowbell.track_due_at(t.walk_asked_at, case when t.begun_at is null then '0' else settle end)
   where t.subscription_id = tracker and t.walk_phase is distinct from 'rows' and t.walk_key is null;
  update rowbell.trackers t set next_walk_seq = least(t.next_walk_seq, cause)
   where t.subscription_id = tracker and not found;
end $$;

-- Ends a tracker's walk where it is, and asks for the next one, if any.
create or replace function rowbell.track_walk_end(tracker int, next_cause bigint, settle interval) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  update rowbell.trackers t
     set walk_phase = null, walk_key = null, walk_seq = null, walk_asked_at = null, walk_due_at = null,
         next_walk_seq = null
   where t.subscription_id = tracker;
  perform rowbell.track_walk_ask(tracker, next_cause, settle) where next_cause is not null;
end $$;

-- Gives each tracker with tenants a walk for one whose rows have come or left without being captured. Otherwise the
-- source's next walk would send deletes of them all, and the target would miss their real deletes.
create or replace function rowbell.trackers_follow_move(tenant text) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  tracker int;
begin
  for tracker in
      update rowbell.trackers t set moved_tenants = array_remove(t.moved_tenants, tenant) || tenant
       where t.subscription_id in (select o.subscription_id from rowbell.built_types() o
                                    where (rowbell.published_named(rowbell.object_scope_table(o))).scope is not null)
      returning t.subscription_id loop
    perform rowbell.track_walk_ask(tracker, 0, '0');
    perform rowbell.tracker_wake(tracker);
  end loop;
end $$;

-- Ends the definitions that have waited for this tracker, or with NULL those that wait for none. Raises 55P03 if one is
-- storing events, whose versions must not be above its end.
create or replace function rowbell.ended_types_hand_over(tracker int) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  waiting constant tid[] := array(
    select d.ctid from rowbell.ended_types d
     where d.successor is not distinct from tracker and d.until_seq = rowbell.ended_later() for update nowait);
begin
  update rowbell.ended_types d
     set until_seq = coalesce(pg_sequence_last_value('rowbell.events_seq_seq'), 0), writers_below = null
   where d.ctid = any (waiting);
end $$;

-- Lets a tracker begin. The former builders of its types end here: see rowbell.object_version.
create or replace function rowbell.tracker_begin(tracker int) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  update rowbell.trackers t set begun_at = clock_timestamp() where t.subscription_id = tracker;
  perform rowbell.ended_types_hand_over(tracker);
end $$;

-- Saves a page of a walk, which has passed `passed` keys up to `last_key`. NULL ends the phase.
create or replace function rowbell.track_walk_save(
  tracker rowbell.trackers, last_key text, passed int, settle interval)
returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if last_key is not null or tracker.walk_phase = 'copies' then
    update rowbell.trackers t
       set walk_key = last_key, rows_done = t.rows_done + passed,
           walk_phase = case when last_key is null then 'rows' else t.walk_phase end
     where t.subscription_id = tracker.subscription_id;
    return;
  end if;
  update rowbell.trackers t
     set rows_done = t.rows_done + passed,
         moved_tenants = case when t.next_walk_seq is not null then t.moved_tenants end
   where t.subscription_id = tracker.subscription_id;
  perform rowbell.tracker_begin(tracker.subscription_id) where tracker.begun_at is null;
  perform rowbell.track_walk_end(tracker.subscription_id, tracker.next_walk_seq, settle);
end $$;

-- True while a tracker has yet to take a change from before the transaction `edit`. It will get another batch then.
create or replace function rowbell.tracker_awaits_changes(tracker int, edit xid8) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  routed constant int[] := array(select r.type_id from rowbell.routes r where r.subscription_id = tracker);
  awaits record;
begin
  select exists (select from rowbell.events e
                  where e.fanned_out_at is null and e.poisoned_at is null and e.retry_at is null
                    and e.seq >= (select rowbell.events_start()) and e.xact < edit and e.type_id = any (routed))
         or exists (select from rowbell.jobs_waiting w
                     where w.subscription_id = tracker and w.state not in ('poisoned', 'cancelled')
                       and (select e.xact < edit and e.data -> 'keys' is distinct from '[]' from rowbell.events e
                             where e.seq = w.event_seq)) as comes,
         exists (select from rowbell.jobs j
                  where j.subscription_id = tracker
                    and (select e.xact < edit and e.data -> 'keys' is distinct from '[]' from rowbell.events e
                          where e.seq = j.event_seq)) as has_jobs
    into awaits;
  perform rowbell.tracker_wake(tracker) where awaits.has_jobs and not awaits.comes;   -- they may be this batch's own
  return awaits.comes or awaits.has_jobs;
end $$;

-- Asks for the walk of a tracker that has begun and has a new shape. Returns false if that must wait.
--
-- This walk has the cause 0, and sends no difference of a redefined member (track_compare). So it must not pass a root
-- that has changed before the edit. It waits until these roots are due. If they are unknown, it gets another cause.
create or replace function rowbell.track_walk_for_shape(tracker rowbell.trackers, plan rowbell.object_plan)
returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  id     constant int := tracker.subscription_id;
  settle constant interval := rowbell.track_settle((plan.declared).source);
  cause  bigint := least(nullif(tracker.walk_seq, 0), nullif(tracker.next_walk_seq, 0));
begin
  if not exists (select from rowbell.tracked_shapes s
                  where s.subscription_id = id and s.shape = coalesce(tracker.shape, s.shape)
                    and rowbell.track_redefined(plan, s.outline) <> '{}') then
    perform rowbell.track_walk_ask(id, coalesce(cause, 0), settle);
    return true;
  end if;
  -- A fork has not had the jobs of its former tracker, and one that has stopped could not search their roots.
  if cause is null and (tracker.shape is null or tracker.problem is not null and tracker.walk_seq = 0) then
    cause := rowbell.track_job_event(id, '{}');
  end if;
  if cause is null and rowbell.tracker_awaits_changes(
       id, (rowbell.track_shape_stored(id, rowbell.track_shape(plan))).noted_by) then
    perform rowbell.track_walk_end(id, null, settle) where tracker.walk_phase is not null;
    return false;
  end if;
  perform rowbell.track_walk_end(id, coalesce(cause, 0), settle);
  return true;
end $$;

-- Locks a tracker. It asks for a walk if its shape is new, and for a new baseline if its copies
-- were lost. Raises 55P03 if another transaction has it.
create or replace function rowbell.tracker_lock(plan rowbell.object_plan) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  id      constant int := (plan.declared).subscription_id;
  tracker rowbell.trackers;
  is_lost boolean;
begin
  select * into tracker from rowbell.trackers t where t.subscription_id = id for no key update nowait;
  is_lost := not found or not exists (select from rowbell.tracked_copies c
                                       where c.subscription_id = id and c.key = rowbell.track_witness());
  if not is_lost and (tracker.shape = rowbell.track_shape(plan) or plan.problem is not null) then
    return;
  elsif is_lost then
    insert into rowbell.trackers (subscription_id) values (id) on conflict do nothing;
    insert into rowbell.tracked_copies (subscription_id, key) values (id, rowbell.track_witness())
      on conflict do nothing;
    perform rowbell.track_alert(id, plan.name, 'baseline', 'its copies were lost');
  end if;
  update rowbell.trackers t set begun_at = null, walk_phase = null, walk_key = null, next_walk_seq = null
   where t.subscription_id = id and (is_lost or t.begun_at is null);   -- a baseline must be of one shape
  -- A shape that returns is noted anew, because its note tells track_walk_for_shape when the edit was.
  delete from rowbell.tracked_shapes s
   where s.subscription_id = id and s.shape = rowbell.track_shape(plan) and s.noted_by < (
           select f.noted_by from rowbell.track_shape_stored(id, tracker.shape) f
            where f.noted_by < pg_current_xact_id());
  perform rowbell.track_shape_note(plan) where plan.problem is null;
  if is_lost or tracker.begun_at is null then
    perform rowbell.track_walk_ask(id, 0, '0');
  elsif not rowbell.track_walk_for_shape(tracker, plan) then
    return;
  end if;
  update rowbell.trackers t set shape = rowbell.track_shape(plan) where t.subscription_id = id;
end $$;

-- Stores the shape of a plan, unless it is known.
create or replace function rowbell.track_shape_note(plan rowbell.object_plan) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  insert into rowbell.tracked_shapes (subscription_id, shape, outline, sources)
    select (plan.declared).subscription_id, number, plan.outline, plan.sources from rowbell.track_shape(plan) as number
     where (rowbell.track_shape_stored((plan.declared).subscription_id, number)).shape is null;
end $$;

-- True while a tracker has yet to read a root for a change up to this seq, whose job has ended. with_failed: a root
-- that has failed counts too.
create or replace function rowbell.tracker_has_work(tracker int, until_seq bigint, with_failed boolean) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return exists (
    select from rowbell.trackers t
     where t.subscription_id = tracker and t.begun_at is not null
       and (least(t.walk_seq, t.next_walk_seq) <= until_seq
            or exists (select from rowbell.due_roots d where d.subscription_id = tracker and d.first_seq <= until_seq)
            or exists (select from (select j.event_seq from rowbell.jobs j where j.subscription_id = tracker
                                    union all
                                    select w.event_seq from rowbell.jobs_waiting w
                                     where w.subscription_id = tracker and w.state <> 'cancelled'
                                       and (with_failed or w.state <> 'poisoned')) o
                        where (select (e.data #> '{causes,0}')::bigint <= until_seq from rowbell.events e
                                where e.seq = o.event_seq))));
end $$;

-- Gives a tick to each tracker that has lost its own, or its copies. Deletes at most `most` copies and due roots of a
-- removed tracker, and returns their number.
create or replace function rowbell.trackers_tend(most int) returns bigint
language plpgsql set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
declare
  removed constant int := (select min(t.subscription_id) from rowbell.trackers t
                            where (select true from rowbell.subscriptions s where s.id = t.subscription_id) is null);
  deleted bigint;
begin
  perform rowbell.track_tick(k.subscription_id, clock_timestamp())
     from (select t.subscription_id from rowbell.trackers t
            where t.subscription_id in (select o.subscription_id from rowbell.built_types() o)
              and (least(t.due_at, t.walk_due_at) < now() - interval '1 minute' or t.shape is null
                   or (select true from rowbell.tracked_copies c
                        where c.subscription_id = t.subscription_id and c.key = rowbell.track_witness()) is null)
              for no key update skip locked) k;
  if removed is null then
    return 0;
  end if;
  with copies as (
    delete from rowbell.tracked_copies d where d.ctid = any (array(
      select c.ctid from rowbell.tracked_copies c where c.subscription_id = removed order by c.key limit most))
    returning 1),
  roots as (
    delete from rowbell.due_roots d where d.ctid = any (array(
      select r.ctid from rowbell.due_roots r where r.subscription_id = removed order by r.key limit most))
    returning 1)
  select (select count(*) from copies) + (select count(*) from roots) into deleted;
  if deleted < most then
    delete from rowbell.tracked_shapes s where s.subscription_id = removed;
    delete from rowbell.trackers t where t.subscription_id = removed;
    return deleted + rowbell.trackers_tend(most);
  end if;
  return deleted;
end $$;
