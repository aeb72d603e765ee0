-- How a fetch chooses the jobs of a fair subscription. jobs/turns.sql explains the turns.

-- Makes the held jobs among the next qty ready. Releasing the oldest would undo the turns after each pause. Returns
-- false if no job has a turn.
create or replace function rowbell.worker_release_turns(worker_id int, qty int, clock timestamptz) returns boolean
language plpgsql as $$
declare
  held constant tid[] := array(
    select w.ctid from rowbell.turns_ahead(worker_id, clock) t
      left join lateral (select k.ctid from rowbell.jobs_waiting k
                          where k.subscription_id = any (array[worker_id]) and k.event_seq = t.event_seq
                            and k.state || '' = 'held'   -- see turns_ahead
                          order by k.subscription_id limit 1 for update skip locked) w on true
     where t.untouched or w.ctid is not null limit qty);
begin
  perform rowbell.jobs_make_ready(array_remove(held, null));
  return held <> '{}';
end $$;

-- Locks the next qty ready jobs, and returns their seqs and their turns in order, or NULL if there are none. The stale
-- turns that the search has passed are deleted, except the last, which tells turns_front the lap of an empty queue.
create or replace function rowbell.worker_lock_turns(
  worker_id int, qty int, clock timestamptz, out seqs bigint[], out turns tid[])
language plpgsql as $$
declare
  least_stale constant int := 10;   -- reading a few again is cheaper than a DELETE
  stale tid[];
begin
  with ahead as materialized (   -- it is computed only as far as it is read
    select t.turn, t.job, t.state, row_number() over (rows unbounded preceding) as nth
      from rowbell.turns_ahead(worker_id, clock) t),
  locked as (
    select array_agg(l.event_seq) as seqs, array_agg(l.turn) as turns,
           case when count(*) = qty then max(l.nth) end as last_read
      from (select j.event_seq, a.turn, a.nth from ahead a
             cross join lateral (select k.event_seq from rowbell.jobs k
                                  where k.ctid = a.job and (k.lease_until is null or k.lease_until < clock)
                                    for update skip locked) j
             where a.state = 'ready' limit qty) l)
  select l.seqs, l.turns, array(select a.turn from (select * from ahead limit l.last_read) a where a.state is null)
    into seqs, turns, stale from locked l;
  if cardinality(stale) > least_stale then
    perform rowbell.turns_delete(trim_array(stale, 1));
  end if;
  if cardinality(seqs) > 1 then   -- a job that has come back keeps its former turn if that was locked
    seqs := array(select u.seq from unnest(seqs) with ordinality as u (seq, nth) group by u.seq order by min(u.nth));
  end if;
end $$;

-- Follows a fetch that has leased the jobs of the first `taken` turns. A turn stays while its job runs, so that a job
-- which comes back keeps its place. But every later fetch must look past it, so those of a large batch go at once.
create or replace function rowbell.worker_use_turns(turns tid[], taken int) returns void
language plpgsql as $$
begin
  if taken > 100 then
    perform rowbell.turns_delete(turns[:taken - 1]);   -- the last one marks the lap
  end if;
end $$;

-- Gives a turn to those of these jobs that were given back without one.
create or replace function rowbell.worker_return_turns(worker_id int, seqs bigint[]) returns void
language plpgsql set enable_sort = off as $$
begin
  perform rowbell.turns_give(worker_id, array_agg(seq)) from unnest(seqs) as seq
    where (select s.takes_turns from rowbell.subscriptions s where s.id = worker_id)
      and (select true from rowbell.turns t where t.subscription_id = worker_id and t.event_seq between seq and seq
            order by t.event_seq limit 1) is null
   having count(*) > 0;
end $$;
