-- Housekeeping of ordered subscriptions.
--
-- An ordered claim must see every open job, so it cannot start after the last one that it claimed. It starts at order_start, which
-- skips delivered jobs that vacuum cannot remove yet. docs/decisions/0003 explains why it misses none.
-- Workers fetch their jobs themselves and have no mark.

-- The top, unless work may have appeared below it: a writer has ended, or a parked seq has moved on. The function is STABLE, so it
-- decides in the snapshot in which its caller reads the jobs and events.
create or replace function rowbell.order_start(h rowbell.subscription_state) returns bigint
language plpgsql stable set search_path = pg_catalog, pg_temp set enable_sort = off as $$
begin
  -- The second case is a mark that a function of version 23 has lowered.
  if h.order_mark >= h.order_top or h.order_mark < all (h.order_parked[:1] || h.order_floors || h.order_top) then
    return h.order_mark;
  end if;
  return least(
    h.order_top,
    (select min(w.floor) from unnest(h.order_writers, h.order_floors) w(xact, floor)
      where w.xact <> all (array(select pg_snapshot_xip(pg_current_snapshot())))),
    (select seq from unnest(h.order_parked) seq
      where coalesce((select true from rowbell.jobs_waiting w   -- the array and the order force the primary key
                       where w.subscription_id = any (array[h.subscription_id]) and w.event_seq = seq order by w.subscription_id limit 1),
                     (select true from rowbell.events_set_aside a where a.event_seq = seq)) is null
      limit 1));
end $$;

-- Returns the state with a new top, at most `highest`, and with the parked seqs and writers below it. order_mark is below all of these:
-- dispatchers built for version 23 start there. The function is STABLE, so it sees work that moves between the tables in one of them.
create or replace function rowbell.order_raised(h rowbell.subscription_state, highest bigint) returns rowbell.subscription_state
language plpgsql stable set search_path = pg_catalog, pg_temp set enable_sort = off as $$
declare
  most_parked constant int    := 50;     -- each claim looks them up,
  least_gain  constant int    := 1000;   -- so it must skip at least this many seqs
  lowest      constant bigint := rowbell.order_start(h);
  parked      bigint[];
  floor       bigint;
begin
  parked := array(select p from unnest(h.order_parked) p where p < lowest)
         || array(select a.event_seq from rowbell.events_set_aside a
                   where a.event_seq between lowest and highest order by a.event_seq limit most_parked + 1)
         || array(select w.event_seq from rowbell.jobs_waiting w
                   where w.subscription_id = any (array[h.subscription_id]) and w.event_seq between lowest and highest
                   order by w.subscription_id, w.event_seq limit most_parked + 1);
  parked := array(select distinct p from unnest(parked) p order by p);
  highest := least(highest, parked[most_parked + 1]);
  highest := least(highest,
    (select j.event_seq from rowbell.jobs j
      where j.subscription_id = h.subscription_id and j.event_seq between lowest and highest order by j.event_seq limit 1));
  highest := least(highest,
    (select e.seq from rowbell.events e
      where e.seq between lowest and highest and e.fanned_out_at is null and e.poisoned_at is null and e.retry_at is null
      order by e.seq limit 1));
  if highest - parked[1] < least_gain then
    highest := least(highest, parked[1]);
  end if;
  -- A writer that is not listed yet began after the previous sample, so its seqs are above the previous top.
  select coalesce(array_agg(x), '{}'), coalesce(array_agg(f), '{}'), min(f) into h.order_writers, h.order_floors, floor
    from pg_snapshot_xip(pg_current_snapshot()) x,
         coalesce(h.order_floors[array_position(h.order_writers, x)], greatest(h.order_top, h.order_mark)) f
   where x < h.order_sample_xact;
  h.order_top := highest;
  h.order_parked := array(select p from unnest(parked) p where p < highest);
  h.order_mark := least(highest, h.order_parked[1], floor);
  return h;
end $$;

-- Raises the marks of at most `most` ordered subscriptions after after_id, and takes their next samples. Returns the last id examined
-- (NULL at the end). It needs READ COMMITTED: the update must see what the previous holder of the lock committed.
create or replace function rowbell.raise_order_marks(after_id int default 0, most int default 100) returns int
language plpgsql security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set enable_bitmapscan = off set jit = off as $$
declare
  least_gain constant int    := 1000;   -- a smaller one is not worth a write
  ids        constant int[]  := array(select s.id from rowbell.subscriptions s where s.id > after_id and s.ordered and s.kind <> 'worker'
                                       order by s.id limit most);
  newest     constant bigint := (select e.seq from rowbell.events e order by e.seq desc limit 1);   -- before this transaction has an id
  deadline   constant timestamptz := clock_timestamp() + interval '1 s';
  target     int;
begin
  foreach target in array ids loop
    perform from rowbell.subscription_state h
      where h.subscription_id = target and abs(newest - rowbell.order_start(h)) >= least_gain
        and (h.order_sample_xact = pg_current_xact_id_if_assigned()) is not true   -- a snapshot lists only ids below one that has ended
        for no key update skip locked;
    continue when not found;
    update rowbell.subscription_state h
       set (order_mark, order_top, order_parked, order_writers, order_floors) = (
             select r.order_mark, r.order_top, r.order_parked, r.order_writers, r.order_floors
               from rowbell.order_raised(h, least(h.order_sample, newest)) r),
           order_sample = newest, order_sample_xact = pg_current_xact_id()
     where h.subscription_id = target;
    if clock_timestamp() > deadline then   -- when a long writer has ended, each subscription reads far back
      return target;
    end if;
  end loop;
  return ids[most];
end $$;

-- Call this in every transaction that creates a job for an event that was fanned out before. The row lock keeps the mark down until
-- the job is visible.
create or replace function rowbell.lower_order_mark(target rowbell.subscriptions, seq bigint) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  update rowbell.subscription_state h set order_mark = least(h.order_mark, seq), order_top = least(h.order_top, seq)
   where h.subscription_id = target.id and target.kind <> 'worker' and (target.ordered or h.order_sample > 0);
end $$;

-- Releases blocked jobs of ordered subscriptions whose predecessor disappeared without a dispatcher noticing: an event that was set
-- aside and then matched nothing, or a job that was removed by hand. Examines the first open job of at most `most` blocked subjects after
-- after_subject ('SUBSCRIPTION_ID SUBJECT'). Returns the number released, and the last subject examined (NULL at the end).
create or replace function rowbell.unblock_subjects(after_subject text default '0', most int default 500)
returns table (released bigint, last_subject text)
language sql security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set enable_bitmapscan = off set jit = off
begin atomic
  with recursive subjects (nth, subscription_id, subject) as (
    select 0, split_part(after_subject, ' ', 1)::int, substr(after_subject, strpos(after_subject, ' ') + 1)
    union all
    select s.nth + 1, n.subscription_id, n.subject
      from subjects s
     cross join lateral (
       select k.subscription_id, k.subject from rowbell.jobs_waiting k
        where (k.subscription_id, k.subject) > (s.subscription_id, s.subject) and k.blocked
        order by k.subscription_id, k.subject limit 1) n
     where s.nth < most),
  heads as materialized (
    select h.at, s.subscription_id, s.subject, h.event_seq
      from subjects s
     cross join lateral (
       select k.ctid as at, k.event_seq, k.blocked from rowbell.jobs_waiting k
        where k.subscription_id = s.subscription_id and k.subject between s.subject and s.subject and k.state <> 'cancelled'
        order by k.subject, k.event_seq limit 1) h
     where s.nth > 0 and h.blocked),
  -- The lowest 1,000 ready or running jobs of each subscription. A head above them waits: it would not be claimed yet anyway.
  fronts as materialized (
    select i.id, f.*
      from (select distinct h.subscription_id as id from heads h) i
     cross join lateral (
       select array_agg(j.subject order by j.event_seq) as subjects, array_agg(j.event_seq order by j.event_seq) as seqs
         from (select k.event_seq, (select e.subject from rowbell.events e where e.seq = k.event_seq limit 1) as subject
                 from rowbell.jobs k
                where k.subscription_id = i.id
                  and k.event_seq >= coalesce((select rowbell.order_start(t) from rowbell.subscription_state t
                                                where t.subscription_id = i.id), 0)
                order by k.event_seq limit 1000) j) f),
  free as (
    select from rowbell.jobs_make_ready(array(
             select l.at from heads h join fronts f on f.id = h.subscription_id
              cross join lateral (
                select k.ctid as at from rowbell.jobs_waiting k
                 where k.ctid = h.at and k.blocked
                   and h.event_seq = least(h.event_seq, f.seqs[array_position(f.subjects, h.subject)], f.seqs[1000],
                                           (select a.event_seq from rowbell.events_set_aside a
                                             where a.subject between h.subject and h.subject order by a.subject, a.event_seq limit 1))
                   for update skip locked) l)))
  select (select count(*) from free), (select s.subscription_id || ' ' || s.subject from subjects s where s.nth = most);
end;
