-- Holding the jobs of a paused subscription, and releasing them. Blocked jobs are left to ordering.sql. A subscription
-- that has left its file stays active, but the jobs of later changes are held, with the class `left`.
--
-- Sorting is off, so that these functions use jobs_waiting_held. If the statistics know no held jobs, the planner would read and sort
-- all of them through jobs_waiting_state.

-- INTERNAL for relay, dispatcher, operator.
-- True if an event is that of a change after this time. An object event counts as its change.
create or replace function rowbell.event_is_after(seq bigint, moment timestamptz) returns boolean
language plpgsql stable strict security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off as $$
begin
  return (select rowbell.event_time(e) > moment from rowbell.events e where e.seq = event_is_after.seq);
end $$;

-- Raises the error for sending later changes to such a subscription by hand.
create or replace function rowbell.refuse_left(called text, target rowbell.subscriptions) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  raise exception '%: the file of % no longer has it, so it gets no later change', called, quote_literal(target.name)
    using errcode = 'object_not_in_prerequisite_state', hint = 'Put its entry back, and apply the file.';
end $$;

-- INTERNAL for dispatcher.
-- The subscriptions that have held jobs, at one index probe each.
create or replace function rowbell.held_subscriptions() returns setof int
language plpgsql stable set search_path = pg_catalog, pg_temp set enable_sort = off as $$
declare
  id int := 0;
begin
  loop
    id := (select k.subscription_id from rowbell.jobs_waiting k
            where k.state = 'held' and not k.blocked and k.subscription_id > id order by k.subscription_id limit 1);
    exit when id is null;
    return next id;
  end loop;
end $$;

-- INTERNAL for dispatcher.
-- Makes the lowest `most` (NULL: all) held jobs after after_seq ready, if their subscription is active. It skips locked jobs. Returns
-- their number and the highest seq.
create or replace function rowbell.release_held(target int, after_seq bigint, most int, out released bigint, out last_seq bigint)
language plpgsql set search_path = pg_catalog, pg_temp set enable_seqscan = off set enable_sort = off as $$
declare
  has_left constant boolean := (select s.left_at is not null from rowbell.subscriptions s where s.id = target);
  seqs     bigint[];
begin
  if has_left and (   -- it must not read all of these each time: a resume releases the jobs behind them
       select k.last_class = 'left' from rowbell.jobs_waiting k
        where (k.subscription_id, k.event_seq) > (target, after_seq) and k.subscription_id <= target
          and k.state = 'held' and not k.blocked order by k.subscription_id, k.event_seq limit 1) then
    released := 0;
    return;
  end if;
  select count(*), max(m.event_seq), array_agg(m.event_seq) into released, last_seq, seqs
    from rowbell.jobs_make_ready(array(
           select h.ctid from (
             select k.ctid, k.last_class from rowbell.jobs_waiting k
              where (k.subscription_id, k.event_seq) > (target, after_seq) and k.subscription_id <= target
                and k.state = 'held' and not k.blocked
                and (select s.state = 'active' from rowbell.subscriptions s where s.id = target)
              order by k.subscription_id, k.event_seq limit most for update skip locked) h
            where (has_left and h.last_class = 'left') is not true)) m;
  if released > 0 and (select s.ordered and s.takes_turns from rowbell.subscriptions s where s.id = target) then
    perform rowbell.turns_keep(target, seqs);
  end if;
end $$;

-- INTERNAL for dispatcher.
-- Holds the first `most` (NULL: all) unclaimed jobs. Dispatchers hold the rest in steps; claims skip an inactive subscription anyway.
create or replace function rowbell.hold_jobs(subscription int, most int default 1000) returns bigint
language sql security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set enable_bitmapscan = off
begin atomic
  select count(*) from rowbell.jobs_set_aside(array(
    select k.ctid from rowbell.jobs k
     where k.subscription_id = subscription and k.lease_until is null
     order by k.event_seq limit most for update skip locked), 'held');
end;
