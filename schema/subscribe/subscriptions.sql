-- Pauses, resumes, gives away and removes a subscription of any kind.

-- PUBLIC for subscribe, index, operator.
-- Removes one of the caller's subscriptions and its jobs. Returns false if there is no such subscription.
create or replace function rowbell.remove_subscription(name text) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  return rowbell.remove_subscription_as(name);
end $$;

-- INTERNAL for everybody. It checks its caller's rights itself.
-- Does the work of rowbell.remove_subscription.
create or replace function rowbell.remove_subscription_as(
  name text, ticket text default rowbell.caller_ticket())
returns boolean
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set jit = off as $$
declare
  caller    constant name := rowbell.caller_of(ticket, 'rowbell.remove_subscription');
  found_row constant rowbell.subscriptions := rowbell.subscription_find(caller, name, true);
begin
  if found_row.id is null then
    return false;
  end if;
  if found_row.kind in ('builder', 'tracker') then
    raise exception 'rowbell.remove_subscription: % builds object events', quote_literal(found_row.name)
      using errcode = 'feature_not_supported', hint = 'Remove the sources of its types. Dispatchers then remove it, after its last job.';
  elsif exists (select from rowbell.streams st where st.subscription_id = found_row.id) then
    raise exception 'rowbell.remove_subscription: % feeds the stream', quote_literal(found_row.name)
      using errcode = 'object_in_use', hint = 'Pause it instead, or run: rowbell stream off';
  end if;
  -- Wait for open transactions of its workers first, while we hold no lock that other owners need.
  if found_row.kind in ('worker', 'pull') then
    delete from rowbell.worker_slots k where k.subscription_id = found_row.id;
    delete from rowbell.permits p where p.subscription_id = found_row.id;
    delete from rowbell.subscription_state h where h.subscription_id = found_row.id;
  end if;
  -- A walk locks its own row first and the subscription later. The same order here avoids a deadlock.
  delete from rowbell.backfills b where b.subscription_id = found_row.id;
  delete from rowbell.index_walks w where w.subscription_id = found_row.id;
  delete from rowbell.subscriptions s where s.id = found_row.id;
  -- Jobs come last, and nothing waits for one: a round locks jobs first and subscription_state later. Claimed jobs are left to the
  -- round that ends them. rowbell.prune_orphans deletes what remains.
  delete from rowbell.jobs j
   where j.ctid = any (array(select k.ctid from rowbell.jobs k where k.subscription_id = found_row.id and k.lease_until is null
                              order by k.event_seq limit 1000 for update skip locked));
  delete from rowbell.jobs_waiting w
   where w.ctid = any (array(select k.ctid from rowbell.jobs_waiting k where k.subscription_id = found_row.id
                              limit 1000 for update skip locked));
  return true;
end $$;

-- PUBLIC for subscribe, index, operator.
-- Sets one of the caller's subscriptions to active or paused. While it is paused, its jobs are held in jobs_waiting. When it is active
-- again, its dispatcher releases them, at settings.resume_rate per second if that is set. A stream's jobs are released here at once.
-- Returns false if there is no such subscription.
create or replace function rowbell.set_subscription_state(name text, state text) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  return rowbell.set_subscription_state_as(name, state);
end $$;

-- INTERNAL for everybody. It checks its caller's rights itself.
-- Does the work of rowbell.set_subscription_state.
create or replace function rowbell.set_subscription_state_as(
  name text, new_state text, ticket text default rowbell.caller_ticket())
returns boolean
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  caller  constant name := rowbell.caller_of(ticket, 'rowbell.set_subscription_state');
  changed rowbell.subscriptions;
begin
  perform rowbell.refuse('rowbell.set_subscription_state', format('%L is not active or paused', new_state))
    where (new_state in ('active', 'paused')) is not true;
  changed := rowbell.subscription_find(caller, name, true);
  if changed.id is null then
    return false;
  end if;
  update rowbell.subscriptions s set state = new_state where s.id = changed.id;
  if new_state = 'active' then
    delete from rowbell.copied_subscriptions c where c.subscription_id = changed.id;
    if found then
      raise warning 'rowbell: % was copied from another environment, and now delivers from this one', changed.name
        using hint = 'Pause it again unless its destination is yours.';
    end if;
    if changed.left_at is not null then
      -- An object event of an earlier change can come after jobs that stay held, where release_held stops.
      perform count(*) from rowbell.jobs_make_ready(array(
        select w.ctid from rowbell.jobs_waiting w
         where w.subscription_id = changed.id and w.state = 'held' and not w.blocked
           and w.last_class is distinct from 'left' for update skip locked));
      raise warning 'rowbell: the file of % no longer has it, so the jobs of later changes stay held', changed.name
        using hint = 'Put its entry back, and apply the file.';
    end if;
    -- Restarts the period after which a failing subscription is disabled. Only a success ends its outage.
    update rowbell.subscription_state h set resumed_at = now(), not_before = null
     where h.subscription_id = changed.id and changed.kind <> 'worker';   -- a worker may have locked the row
    perform rowbell.waits_end(array[changed.id], 1000) where changed.state <> 'active';   -- the rest is held
    if changed.state <> 'active' and changed.settings ->> 'resume_rate' is not null then
      perform rowbell.hold_jobs(changed.id, null);   -- jobs that the pause has not held yet would ignore the rate
    end if;
    if changed.kind = 'sse' then
      perform rowbell.release_held(changed.id, 0, null);
    end if;
    perform rowbell.jobs_wake(array[changed.id], 0);
  else
    perform rowbell.hold_jobs(changed.id);
  end if;
  return true;
end $$;

-- PUBLIC for subscribe, index, operator.
-- Transfers a subscription to another role. Returns false if it does not exist. The caller must be an operator or a member of both
-- roles.
create or replace function rowbell.set_subscription_owner(name text, owner name) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  return rowbell.set_subscription_owner_as(name, owner);
end $$;

-- INTERNAL for everybody. It checks its caller's rights itself.
-- Does the work of rowbell.set_subscription_owner.
create or replace function rowbell.set_subscription_owner_as(
  name text, owner name, ticket text default rowbell.caller_ticket())
returns boolean
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
  return rowbell.subscription_give(rowbell.caller_of(ticket, 'rowbell.set_subscription_owner'), name, owner);
end $$;

-- Gives one of the caller's subscriptions to another role. Returns false if there is no such subscription.
create or replace function rowbell.subscription_give(caller name, name text, new_owner name) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  found_row constant rowbell.subscriptions := rowbell.subscription_find(caller, name, true);
begin
  if not exists (select from pg_roles r where r.rolname = new_owner) then
    raise exception 'rowbell.set_subscription_owner: there is no role %', coalesce(quote_ident(new_owner), 'NULL') using errcode = 'undefined_object';
  end if;
  if not rowbell.may_manage(caller, new_owner) then
    raise exception 'rowbell.set_subscription_owner: must be a member of role %', quote_ident(new_owner) using errcode = 'insufficient_privilege';
  end if;
  if found_row.id is null then
    return false;
  end if;
  if rowbell.kind_lane(found_row.kind) = 'index' then
    perform rowbell.acts_as_check('rowbell.set_subscription_owner', caller, new_owner,
                                  format('the %s will read', found_row.kind));
  end if;
  if found_row.owner <> new_owner then
    perform rowbell.owner_limit_check(new_owner);
    update rowbell.subscriptions s set owner = new_owner where s.id = found_row.id;
    perform rowbell.following_warn_changed(found_row, s) from rowbell.subscriptions s where s.id = found_row.id;
    perform rowbell.values_check(caller, found_row, found_row.id);
    perform rowbell.borrowed_rights_check(caller, found_row);
    perform rowbell.objects_check(found_row, found_row.id);
    perform rowbell.sqs_owner_check('rowbell.set_subscription_owner', found_row, new_owner);
  end if;
  return true;
end $$;
