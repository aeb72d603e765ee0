-- How a fetch chooses the jobs of a fair subscription. jobs/turns.sql explains the turns.

-- Makes the held jobs among the next qty ready. Releasing the oldest would undo the turns after each pause. Returns
-- false if no job has a turn.
create or replace function rowbell.worker_release_turns(worker_id int, ordered boolean, qty int, clock timestamptz)
returns boolean
language plpgsql as $$
declare
  held constant tid[] := array(
    select w.ctid from rowbell.turns_ahead(worker_id, clock) t
      left join lateral (select k.ctid from rowbell.jobs_waiting k
                          where k.subscription_id = any (array[worker_id]) and k.event_seq = t.event_seq
                            and k.state || '' = 'held'   -- see turns_ahead
                          order by k.subscription_id limit 1 for update skip locked) w on true
     where t.untouched or w.ctid is not null limit qty);
  seqs constant bigint[] := array(select m.event_seq from rowbell.jobs_make_ready(array_remove(held, null)) m);
begin
  perform rowbell.turns_keep(worker_id, seqs) where ordered and seqs <> '{}';
  return held <> '{}';
end $$;

-- Deletes the stale turns that a search has passed, except the last, which tells turns_front the lap of an empty queue.
create or replace function rowbell.worker_pass_turns(stale tid[]) returns void
language plpgsql as $$
begin
  if cardinality(stale) > 10 then   -- reading a few again is cheaper than a DELETE
    perform rowbell.turns_delete(trim_array(stale, 1));
  end if;
end $$;

-- Returns each seq once, in their order. Several turns can lead to one job: one that has come back keeps its former
-- turn if that was locked.
create or replace function rowbell.worker_distinct(seqs bigint[]) returns bigint[]
language plpgsql immutable strict as $$
begin
  if cardinality(seqs) = 1 then
    return seqs;
  end if;
  return array(select u.seq from unnest(seqs) with ordinality as u (seq, nth) group by u.seq order by min(u.nth));
end $$;

-- Locks the next qty ready jobs, and returns their seqs and their turns in order, or NULL if there are none.
create or replace function rowbell.worker_lock_turns(
  worker_id int, qty int, clock timestamptz, out seqs bigint[], out turns tid[])
language plpgsql as $$
declare
  stale   tid[];
  ignored text;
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
  ignored := rowbell.worker_pass_turns(stale);
  seqs := rowbell.worker_distinct(seqs);
end $$;

-- Does for the next turns what worker_lock_first does for the oldest jobs. A turn is used by the first job of its
-- subject. So if a subject has left a tenant with a backlog, its new tenant does not wait for that backlog.
create or replace function rowbell.worker_lock_first_turns(worker_id int, qty int, clock timestamptz) returns bigint[]
language plpgsql as $$
declare
  heads   bigint[] := '{}'::bigint[];
  read    record;
  ignored text;
begin
  loop
    with start as materialized (
      select s.seq, h.event_seq as horizon
        from rowbell.queue_start(worker_id) as s (seq) cross join rowbell.worker_horizon(s.seq) h),
    ahead as materialized (   -- it is computed only as far as it is read
      select t.turn, t.job, t.state, t.subject, f.*, row_number() over (rows unbounded preceding) as nth
        from rowbell.turns_ahead(worker_id, clock) t left join lateral (
          select h.job as head, (h.lap, h.event_seq) >= (t.lap, t.event_seq) as is_unread,
                 (select w.event_seq < h.event_seq from rowbell.subject_first_waiting(worker_id, h.subject) w)
                   as follows_waiting,
                 (select a.event_seq < h.event_seq from rowbell.subject_first_failed(h.subject) a) as follows_event
            from (select o.*, (select e.subject from rowbell.events e where e.seq = o.event_seq) as subject
                    from start s cross join rowbell.turns_of_subject(worker_id, t.subject, s.seq) o
                   where t.state = 'ready' and t.event_seq < s.horizon limit 1) h
          offset 0) f on true
       where (select q.unsorted_xact is null from rowbell.fair_queues q where q.subscription_id = worker_id)),
    locked as (
      select array_agg(l.event_seq) as seqs,
             case when count(*) = qty - cardinality(heads) then max(l.nth) end as last_read
        from (select j.event_seq, a.nth from ahead a
               cross join lateral (select k.event_seq from rowbell.jobs k
                                    where k.ctid = a.head and (k.lease_until is null or k.lease_until < clock)
                                      and k.event_seq <> all (heads) for update skip locked) j
               where a.is_unread and (a.follows_waiting or a.follows_event) is not true
               limit qty - cardinality(heads)) l)
    select l.seqs, l.last_read, p.* into read
      from locked l cross join lateral (
        select array_agg(a.turn) filter (where a.state is null) as stale,
               array_agg(a.job) filter (where a.follows_waiting or a.head <> a.job) as followers,
               array_agg(a.subject) filter (where a.head <> a.job) as subjects, bool_or(a.follows_waiting) as long_wait
          from (select * from ahead limit l.last_read) a) p;
    ignored := rowbell.worker_pass_turns(read.stale);
    heads := heads || rowbell.worker_distinct(read.seqs);
    if read.followers is not null then   -- see worker_lock_first
      perform rowbell.worker_block(worker_id, read.followers)
        where read.long_wait
           or cardinality(read.followers) > (select count(distinct s) + 100 from unnest(read.subjects) s);
    end if;
    exit when read.last_read is null or cardinality(heads) = qty;
  end loop;
  return heads;
end $$;

-- Follows a fetch that has leased the jobs of the first `taken` turns. A turn stays while its job runs, so that a job
-- which comes back keeps its place. But every later fetch must look past it, so those of a large batch go at once.
create or replace function rowbell.worker_use_turns(turns tid[], taken int) returns void
language plpgsql as $$
begin
  if taken > 100 and turns is not null then
    perform rowbell.turns_delete(turns[:taken - 1]);   -- the last one marks the lap
  end if;
end $$;

-- Gives a turn to those of these jobs that were given back without one.
create or replace function rowbell.worker_return_turns(worker_id int, seqs bigint[]) returns void
language plpgsql set enable_sort = off as $$
begin
  perform rowbell.turns_give(worker_id, array_agg(seq)) from unnest(seqs) as seq
    where (select s.takes_turns from rowbell.subscriptions s where s.id = worker_id)
      and (select true from rowbell.turns_of_job(worker_id, seq) limit 1) is null
   having count(*) > 0;
end $$;
