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
      plan.declared, array[rowbell.object_change_of(null, root.last_seq, root.key, scope => present.scope)], false);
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
  message constant text := left(format('type %s: %s', plan.name, rowbell.worded_for_type(problem)), 1000);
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
  told    rowbell.object_change[];
  failed  bigint[];
  same    rowbell.due_roots[];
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
    present.digest := sha256(uuid_send(state.digest_key) || present.digest);   -- or its values could be guessed
    if (copy.object, copy.scope, copy.digest) is not distinct from (present.object, present.scope, present.digest) then
      if sends and root.last_seq > 0 and copy.object is not null then
        same := array_append(same, root);
      end if;
      continue when present.problem is null and copy.failed_seq is null and coalesce(copy.shape, today) = today;
    elsif rowbell.scope_tenant(coalesce(present.scope, copy.scope)) = any (state.moved_tenants)
          and root.first_seq = state.walk_seq and (copy.object is null or present.object is null) then
      null;   -- see trackers_follow_move
    elsif sends and present.problem is null then
      types := coalesce(types, rowbell.track_types(tracker));
      sent := rowbell.track_send(plan, types, root, copy, present);
      events := events || sent.events;
      told := told || sent.streamed;
      present.problem := sent.problem;
    end if;
    if present.problem is not null then
      perform rowbell.track_stream_failed(plan, root, copy, present) where sends;
      failed := array_remove(failed || rowbell.track_fail(plan, root, copy, present.problem), null);
      continue;
    elsif present.object is null then
      delete from rowbell.tracked_copies c where c.subscription_id = tracker and c.key = root.key;
    else
      insert into rowbell.tracked_copies (subscription_id, key, scope, shape, object, digest, event_seq)
        values (tracker, root.key, present.scope, today, present.object, present.digest,
                coalesce((events[cardinality(events)]).seq, copy.event_seq))
        on conflict (subscription_id, key) do update
          set scope = excluded.scope, shape = excluded.shape, object = excluded.object, failed_seq = null,
              digest = excluded.digest, event_seq = excluded.event_seq;
    end if;
    if copy.failed_seq is not null then
      delete from rowbell.jobs_waiting w where w.subscription_id = tracker and w.event_seq = copy.failed_seq;
    end if;
    if present.is_cut then
      perform rowbell.track_alert(tracker, plan.name, 'omitted', format(
        '%s/%s is too large, so changes of its omitted fields make no event', (plan.root).name, root.key));
    end if;
  end loop;
  if root.due_at is not null or nth < cardinality(roots) then
    update rowbell.trackers t set last_tenant = root.tenant
     where t.subscription_id = tracker and t.last_tenant <> root.tenant;
  end if;
  if root.due_at is null and nth < cardinality(roots) then
    perform rowbell.due_roots_store(tracker, roots[nth + 1:], '0');
  end if;
  if failed <> '{}' then
    perform rowbell.jobs_alert_poisoned(tracker, 'rejected', failed);
  end if;
  if same is not null then
    perform rowbell.serializers_repeat(plan, same);
  end if;
  perform rowbell.object_stream(plan.declared, told, is_noted => false) where told is not null;
  perform rowbell.objects_record(tracker, events, fans_out);
end $$;
