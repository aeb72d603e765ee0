-- Compares objects with their copies. A copy and its events commit together, so a job that is repeated finds nothing.

-- Raises an error unless a plan is that of a tracked type, and the caller may build its events.
create or replace function rowbell.track_plan_check(caller name, plan rowbell.object_plan) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.plans_check(caller, array[plan]);
  if not (plan.declared).source ? 'track' then
    raise exception 'type % is not tracked', plan.name using errcode = 'wrong_object_type';
  end if;
end $$;

-- Returns the types that get a tracker's differences. A type that was renamed has left them to its new name.
create or replace function rowbell.track_types(tracker int) returns rowbell.object_types[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return array(
    select o from rowbell.built_types() o
     where o.subscription_id = tracker and case when not o.settings ? 'until_seq' then true else not exists (
             select from rowbell.object_types l
              where l.subscription_id = tracker
                and (l.type_id = o.type_id or l.after_seq = (o.settings -> 'until_seq')::bigint
                                              and l.source - 'of' = o.source - 'of')) end
     order by o.type_id);
end $$;

-- Returns whether a type wants a difference, or NULL if its condition has no result. For the condition, a member that
-- one side lacks is unchanged: otherwise a paid order would become paid again.
create or replace function rowbell.track_wants(
  declared rowbell.object_types, root rowbell.due_roots, side rowbell.object_change, changed text[])
returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if not rowbell.object_takes(declared, side.op) or root.first_seq > (declared.settings -> 'until_seq')::bigint then
    return false;
  elsif not declared.source ?| '{condition,becomes}' then
    return true;
  end if;
  return case rowbell.condition_alone(jsonb_build_object('key', side.key, 'op', side.op) || case side.op
                when 'create' then jsonb_build_object('new', side.object)
                when 'delete' then jsonb_build_object('old', side.object)
                else jsonb_build_object('old', side.object || side.old, 'new', side.old || side.object,
                                        'changed', changed) end, rowbell.object_condition(declared))
         when 'true' then true when 'false' then false when 'null' then false end;
end $$;

-- Returns the event of one difference for a type. It has the time of the root's latest change, and its context if that
-- was captured in the same tenant. `previous` gets the room that the object leaves.
create or replace function rowbell.track_built(
  plan rowbell.object_plan, declared rowbell.object_types, side rowbell.object_change, changed text[], sources jsonb)
returns rowbell.built_object
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  most     constant int := rowbell.object_most_bytes();
  built    rowbell.built_object :=
    rowbell.object_built(declared, side, plan.members, rowbell.sources_note(sources), most);
  room     constant int := most - octet_length(built.document ->> 'object');
  previous jsonb;
begin
  if side.op = 'update' then
    previous := (select coalesce(jsonb_object_agg(m, side.old -> m), '{}') from unnest(changed) as m
                  where side.old ? m);
    if octet_length(previous::text) > room then
      previous := rowbell.object_cut(previous, room);
    end if;
    built.document := built.document || jsonb_build_object('changed', changed, 'previous', previous);
  end if;
  return built;
end $$;

-- Returns the events for the difference between a copy and its root's present object, and tells live pages what the
-- root's own events do not. A root that changes its scope is a delete and a create. With a `problem`, it has done
-- nothing.
create or replace function rowbell.track_send(
  plan rowbell.object_plan, types rowbell.object_types[], root rowbell.due_roots, copy rowbell.tracked_copies,
  present rowbell.object_change, out events rowbell.built_object[], out problem text)
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  former   constant record := rowbell.track_compare(plan, copy, present.object);
  side     rowbell.object_change := rowbell.object_change_of(null, root.last_seq, root.key, 'delete', copy.scope);
  sides    rowbell.object_change[] := '{}'::rowbell.object_change[];
  wanted   rowbell.object_change[] := '{}'::rowbell.object_change[];
begin
  present.seq := root.last_seq;
  present.key := root.key;
  if copy.object is not null and present.object is not null and copy.scope is not distinct from present.scope then
    present.op := 'update';
    present.old := former.object;
    sides := case when former.changed is null then sides else array[present] end;
  else
    present.op := 'create';
    side.object := former.object;
    sides := sides || case when side.object is not null then array[side] end
                   || case when present.object is not null then array[present] end;
  end if;
  foreach side in array sides loop
    for nth in 1 .. cardinality(types) loop
      side.plan := nth;
      side.is_wanted := rowbell.track_wants(types[nth], root, side, former.changed);
      if side.is_wanted is null then
        problem := format('the condition of %s is neither true nor false', (rowbell.object_head(types[nth])).name);
        return;
      elsif side.is_wanted then
        wanted := array_append(wanted, side);
      end if;
    end loop;
  end loop;
  foreach side in array wanted loop
    events := array_append(events, rowbell.track_built(
      plan, types[side.plan], side, former.changed,
      case side.op when 'create' then plan.sources else former.sources end));
  end loop;
  foreach side in array sides loop
    if (plan.declared).settings ? 'scope_node'
       or side.op = 'update' and not (plan.declared).settings -> 'fields' ?& former.changed then
      perform rowbell.object_stream(plan.declared, side, is_noted => false);
    end if;
  end loop;
end $$;

-- Tells live pages of a root that has failed, since nobody knows whether it has changed. They get its address, or a
-- reset if its row could not be looked up, or if its parent's scope is not that of the copy.
create or replace function rowbell.track_stream_failed(
  plan rowbell.object_plan, root rowbell.due_roots, copy rowbell.tracked_copies, present rowbell.object_change)
returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if not rowbell.object_feeds_stream(plan.declared) then
    return;
  elsif present.op = 'delete' or (plan.declared).settings ? 'scope_node' and copy.object is not null
                                 and copy.scope is distinct from present.scope then
    perform rowbell.strand((plan.declared).subscription_id, array[root.last_seq], needs_reset => true);
  elsif present.scope is not null or (plan.root).scope is null and not (plan.declared).settings ? 'scope_node' then
    perform rowbell.object_stream(
      plan.declared, rowbell.object_change_of(null, root.last_seq, root.key, scope => present.scope), false);
  end if;
end $$;

-- Gives a root that cannot be read a poisoned job, which operators list and requeue as any other. Returns its seq if
-- it is new, as after another error. The copy stays as it is.
create or replace function rowbell.track_fail(
  plan rowbell.object_plan, root rowbell.due_roots, copy rowbell.tracked_copies, problem text)
returns bigint
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  tracker constant int := (plan.declared).subscription_id;
  message constant text := left(format('type %s: %s', plan.name, rowbell.object_problem(problem)), 1000);
  job     bigint;
begin
  if (select w.state = 'poisoned' from rowbell.jobs_waiting w
       where w.subscription_id = tracker and w.event_seq = copy.failed_seq)
     and (select a.error = message from rowbell.attempts_stored a
           where a.event_seq = copy.failed_seq and a.subscription_id = tracker and a.error is not null limit 1) then
    return null;
  end if;
  delete from rowbell.jobs_waiting w where w.subscription_id = tracker and w.event_seq = copy.failed_seq;
  job := rowbell.track_job_event(tracker, array[root.key], root.first_seq, root.last_seq, copy.scope);
  perform rowbell.queue_direct_later(tracker, job, run_at => null);
  insert into rowbell.attempts_stored (subscription_id, event_seq, attempt, started_at, class, error)
    values (tracker, job, 1, statement_timestamp(), 'rejected', message);
  insert into rowbell.tracked_copies (subscription_id, key, failed_seq) values (tracker, root.key, job)
    on conflict (subscription_id, key) do update set failed_seq = job;
  perform rowbell.subscription_note_health(tracker, message);
  return job;
end $$;

-- INTERNAL for dispatcher, operator.
-- Makes `objects`, the result of track_read, the copies of the first of these roots. The others stay due. The tables
-- must still be locked.
--   sends     false while a baseline is taken
--   fans_out  as in objects_record
create or replace function rowbell.track_store(
  plan rowbell.object_plan, roots rowbell.due_roots[], objects rowbell.object_change[], sends boolean, fans_out boolean,
  ticket text default rowbell.caller_ticket())
returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  tracker constant int := (plan.declared).subscription_id;
  today   constant bigint := rowbell.track_shape(plan);
  state   constant rowbell.trackers := (select t from rowbell.trackers t where t.subscription_id = tracker);
  types   rowbell.object_types[];
  nth     int := 0;
  root    rowbell.due_roots;
  present rowbell.object_change;
  copy    rowbell.tracked_copies;
  sent    record;
  events  rowbell.built_object[];
  failed  bigint[];
begin
  perform rowbell.track_plan_check(rowbell.caller_of(ticket), plan);
  perform pg_current_xact_id();   -- before any seq
  foreach present in array objects loop
    nth := nth + 1;
    root := roots[nth];
    if root.due_at is not null then
      delete from rowbell.due_roots d where d.ctid = (select s.at from rowbell.due_root_stored(tracker, root.key) s);
    end if;
    select * into copy from rowbell.tracked_copies c where c.subscription_id = tracker and c.key = root.key;
    if present.op = 'delete' and copy.shape <> today
       and (rowbell.track_shape_stored(tracker, copy.shape)).outline -> 'key' <> plan.outline -> 'key' then
      present.problem := null;   -- a key of the former columns can be no key of these
    end if;
    present.object := rowbell.object_zoned(plan.declared, present.object);
    if (copy.object, copy.scope) is not distinct from (present.object, present.scope) then
      continue when present.problem is null and copy.failed_seq is null and coalesce(copy.shape, today) = today;
    elsif rowbell.scope_tenant(coalesce(present.scope, copy.scope)) = any (state.moved_tenants)
          and root.first_seq = state.walk_seq and (copy.object is null or present.object is null) then
      null;   -- see trackers_follow_move
    elsif sends and present.problem is null then
      types := coalesce(types, rowbell.track_types(tracker));
      sent := rowbell.track_send(plan, types, root, copy, present);
      events := events || sent.events;
      present.problem := sent.problem;
    end if;
    if present.problem is not null then
      perform rowbell.track_stream_failed(plan, root, copy, present) where sends;
      failed := array_remove(failed || rowbell.track_fail(plan, root, copy, present.problem), null);
      continue;
    elsif present.object is null then
      delete from rowbell.tracked_copies c where c.subscription_id = tracker and c.key = root.key;
    else
      insert into rowbell.tracked_copies (subscription_id, key, scope, shape, object, event_seq)
        values (tracker, root.key, present.scope, today, present.object,
                coalesce((events[cardinality(events)]).seq, copy.event_seq))
        on conflict (subscription_id, key) do update
          set scope = excluded.scope, shape = excluded.shape, object = excluded.object, failed_seq = null,
              event_seq = excluded.event_seq;
    end if;
    if copy.failed_seq is not null then
      delete from rowbell.jobs_waiting w where w.subscription_id = tracker and w.event_seq = copy.failed_seq;
    end if;
    if present.is_cut then
      perform rowbell.track_alert(tracker, plan.name, 'omitted', format(
        '%s/%s is too large, so changes of its omitted members make no event', (plan.root).name, root.key));
    end if;
  end loop;
  if root.due_at is not null and cardinality(roots) > 1 then
    update rowbell.trackers t set last_tenant = root.tenant
     where t.subscription_id = tracker and t.last_tenant <> root.tenant;
  elsif nth < cardinality(roots) then
    perform rowbell.due_roots_store(tracker, roots[nth + 1:], '0');
  end if;
  if failed <> '{}' then
    perform rowbell.jobs_alert_poisoned(tracker, 'rejected', failed);
  end if;
  perform rowbell.objects_record(tracker, events, fans_out);
end $$;
