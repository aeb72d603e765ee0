-- The order of a worker subscription with the option fair. docs/internals/decisions/0014-turns.md has the reasons.
--
-- Each ready or held job has a row in rowbell.turns, with a lap. A tenant gets one job in each lap, and
-- fetches go through the laps in order (workers/worker_turns.sql). Here b and c have come during lap 7:
--
--   lap 7   a
--   lap 8   a b c
--   lap 9   a b
--
-- Turns decide only the order. A fetch that finds no turn takes the oldest jobs, a turn without a job is deleted, and
-- the housekeeper mends both. So nothing here waits for a lock.
--
-- If the subscription is also ordered, turns are the index of rowbell.jobs by subject. Then each job there must have
-- one, from the transaction that puts it there until it ends. A blocked job has none, and gets one when it is released.
--
-- Unlike =, `between` keeps a column in the sort order, which only one index has (docs/internals/decisions/0006).

-- Returns a subscription's first turns in their order. A search reads past running jobs and stale turns, so it is
-- limited. `state` is NULL for a stale turn, and `job` is the row of a job that is not held.
-- untouched: no fetch has the job. xmax also shows the fetches that have not committed.
create or replace function rowbell.turns_ahead(worker_id int, clock timestamptz)
returns table (turn tid, lap bigint, event_seq bigint, job tid, state text, untouched boolean,
               subject bigint)
language sql stable
begin atomic
  select t.ctid, t.lap, t.event_seq, j.ctid,
         case when j.lease_until >= clock then 'running'
              when j.ctid is not null then 'ready'
              else (select w.state from rowbell.jobs_waiting w
                     where w.subscription_id = any (array[worker_id]) and w.event_seq = t.event_seq and not w.blocked
                       and w.state || '' = 'held'   -- this form, the array and the order force the primary key
                     order by w.subscription_id limit 1) end,
         j.lease_until is null and j.xmax = '0', t.subject
    from (select k.ctid, k.lap, k.event_seq, k.subject from rowbell.turns k
           where k.subscription_id = worker_id
             and k.lap >= (select q.first_lap from rowbell.fair_queues q where q.subscription_id = worker_id)
           order by k.lap, k.event_seq limit 20000) t
    left join lateral (select k.ctid, k.xmax, k.lease_until from rowbell.jobs k
                        where k.subscription_id = worker_id and k.event_seq = t.event_seq offset 0) j on true;
end;

-- Returns the turns of a job. It has several only while another transaction deletes one.
create or replace function rowbell.turns_of_job(worker_id int, seq bigint) returns table (turn tid, subject bigint)
language sql stable
begin atomic
  select k.ctid, k.subject from rowbell.turns k where k.subscription_id = worker_id and k.event_seq between seq and seq
   order by k.event_seq offset 0;
end;

-- Returns a subject's ready and running jobs from the seq `lowest` on, in their order.
create or replace function rowbell.turns_of_subject(worker_id int, of_subject bigint, lowest bigint)
returns table (lap bigint, event_seq bigint, job tid)
language sql stable
begin atomic
  select t.lap, t.event_seq, j.ctid
    from rowbell.turns t cross join lateral (
      select k.ctid from rowbell.jobs k where k.subscription_id = worker_id and k.event_seq = t.event_seq offset 0) j
   where t.subject between of_subject and of_subject and t.event_seq >= lowest
     and t.subscription_id + 0 = worker_id   -- all subscriptions have the same number for an event without a subject
   order by t.subject, t.event_seq;
end;

-- Returns the first laps in which jobs wait, and the last lap that it has read. A job that was given back, or that an
-- open fetch has, can be far behind the others. New jobs must skip the laps between, or they would have them to
-- themselves. After 50 untouched jobs, it assumes that no such gap follows.
create or replace function rowbell.turns_front(worker_id int, out laps bigint[], out last_lap bigint)
language plpgsql stable as $$
declare
  turn      record;
  untouched int := 0;
begin
  laps := '{}'::bigint[];
  last_lap := coalesce((select q.sampled_lap from rowbell.fair_queues q where q.subscription_id = worker_id), 0);
  for turn in select t.lap, t.state, t.untouched from rowbell.turns_ahead(worker_id, statement_timestamp()) t loop
    last_lap := turn.lap;
    if turn.state in ('ready', 'held') and turn.lap is distinct from laps[cardinality(laps)] then
      laps := array_append(laps, turn.lap);
    end if;
    if turn.untouched or turn.state = 'held' then
      untouched := untouched + 1;
      exit when untouched = 50;
    end if;
  end loop;
end $$;

-- Gives these jobs their turns, after those that their tenants have, and from the next lap on. The present lap gets
-- none, or a stream of new jobs could keep it from ending.
create or replace function rowbell.turns_give(worker_id int, seqs bigint[]) returns void
language plpgsql set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan
set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off set jit = off as $$
declare
  ordered constant boolean := (select s.ordered from rowbell.subscriptions s where s.id = worker_id);
  front   record;
  reached bigint;
begin
  perform rowbell.turns_drop(worker_id, seqs);   -- a job that comes back may still have its former turn
  front := rowbell.turns_front(worker_id);
  reached := coalesce(front.laps[1], front.last_lap);
  insert into rowbell.turns (subscription_id, tenant, lap, event_seq, subject)
    select worker_id, g.tenant,
           coalesce(front.laps[passed + job.nth],
                    greatest(latest.lap, front.last_lap) + passed + job.nth - cardinality(front.laps)), job.seq,
           case when ordered then coalesce(   -- an event without a subject is one of its own
             (select hashtextextended(e.subject, worker_id) from rowbell.events e where e.seq = job.seq), job.seq) end
      from (select hashtextextended(coalesce(rowbell.scope_tenant(
                     (select e.scope from rowbell.events e where e.seq = u.seq)), ''), worker_id) as tenant,
                   array_agg(u.seq order by u.seq) as seqs
              from unnest(seqs) as u (seq) group by 1) g
      left join lateral (select t.lap from rowbell.turns t where t.tenant = g.tenant and t.lap > reached
                          order by t.lap desc limit 1) latest on true
     cross join width_bucket(coalesce(latest.lap, reached), front.laps) as passed   -- the laps up to the tenant's last
     cross join unnest(g.seqs) with ordinality as job (seq, nth);
end $$;

-- INTERNAL for relay, dispatcher.
-- Like turns_give, for jobs of any subscriptions. The arrays have an element for each job.
create or replace function rowbell.turns_give_all(subscriptions int[], seqs bigint[]) returns void
language plpgsql strict security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off as $$
begin
  perform rowbell.turns_give(g.id, g.seqs)
     from (select j.id, array_agg(j.seq) as seqs from unnest(subscriptions, seqs) as j (id, seq)
            group by j.id offset 0) g
    where (select s.takes_turns from rowbell.subscriptions s where s.id = g.id);
end $$;

-- Deletes these turns, except those that another transaction is deleting.
create or replace function rowbell.turns_delete(stale tid[]) returns void
language plpgsql as $$
begin
  delete from rowbell.turns t
   where t.ctid = any (array(select k.ctid from rowbell.turns k where k.ctid = any (stale) for update skip locked));
end $$;

-- Deletes the turns of these jobs.
create or replace function rowbell.turns_drop(worker_id int, seqs bigint[]) returns void
language plpgsql set enable_sort = off as $$
begin
  perform rowbell.turns_delete(array(
    select t.turn from unnest(seqs) as seq cross join rowbell.turns_of_job(worker_id, seq) t));
end $$;

-- Makes sure that these jobs of an ordered subscription have turns, after they were held. A fetch may have taken such a
-- turn for stale, and be about to delete its row. So the turn gets a new row.
create or replace function rowbell.turns_keep(worker_id int, seqs bigint[]) returns void
language plpgsql strict set enable_sort = off as $$
declare
  lost bigint[];
begin
  with kept as (
    update rowbell.turns t set lap = t.lap
     where t.ctid = any (array(
       select l.ctid from unnest(seqs) as seq cross join rowbell.turns_of_job(worker_id, seq) k
        cross join lateral (select o.ctid from rowbell.turns o where o.ctid = k.turn for update skip locked) l
        where k.subject is not null))
    returning t.event_seq)
  select array(select unnest(seqs) except select k.event_seq from kept k) into lost;
  perform rowbell.turns_give(worker_id, lost) where lost <> '{}';
end $$;

-- Compares the jobs and turns of the next 5,000 seqs that have either, and mends the differences. The caller has locked
-- the row of fair_queues. `mended` is their number. at_end: the next call begins at the front again.
create or replace function rowbell.turns_mend(worker_id int, out mended int, out at_end boolean)
language plpgsql set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off set jit = off as $$
declare
  most    constant int := 5000;
  queue   constant rowbell.fair_queues := (select q from rowbell.fair_queues q where q.subscription_id = worker_id);
  lowest  constant bigint := greatest(queue.checked_seq + 1, rowbell.queue_start(worker_id));
  ordered constant boolean := (select s.ordered from rowbell.subscriptions s where s.id = worker_id);
  checked bigint;
  stale   tid[];
  missing bigint[];
begin
  select case when count(*) = most then max(s.seq) else 0 end,
         array_agg(s.turn) filter (where not s.has_job),
         array_agg(s.seq) filter (where s.has_job and (ordered and not s.has_subject
                                                       or s.runs is not true and s.is_passed is not false))
    into checked, stale, missing
    from (select r.seq, bool_or(r.turn is null) as has_job, max(r.turn) as turn, bool_or(r.runs) as runs,
                 max(r.lap) < queue.first_lap as is_passed, count(r.subject) > 0 as has_subject
            from ((select t.event_seq, t.ctid, t.lap, t.subject, false from rowbell.turns t
                    where t.subscription_id = worker_id and t.event_seq >= lowest order by t.event_seq limit 2 * most)
                  union all
                  (select j.event_seq, null, null, null, j.lease_until >= statement_timestamp() from rowbell.jobs j
                    where j.subscription_id = worker_id and j.event_seq >= lowest order by j.event_seq limit most)
                  union all
                  (select w.event_seq, null, null, null, false from rowbell.jobs_waiting w
                    where (w.subscription_id, w.event_seq) >= (worker_id, lowest) and w.subscription_id <= worker_id
                      and w.state = 'held' and not w.blocked
                    order by w.subscription_id, w.event_seq limit most)) as r (seq, turn, lap, subject, runs)
           group by r.seq order by r.seq limit most) s;
  perform rowbell.turns_delete(stale) where stale is not null;
  perform rowbell.turns_give(worker_id, missing) where missing is not null;
  update rowbell.fair_queues q set checked_seq = checked
   where q.subscription_id = worker_id and q.checked_seq <> checked;
  mended := cardinality('{}' || stale) + cardinality('{}' || missing);
  at_end := checked = 0;
end $$;

-- Follows a change of the options fair and ordered. The first 200,000 jobs of a backlog get their turns at once.
-- A relay may still add jobs by the former options, so turns are unsorted until the housekeeper has checked them again.
create or replace function rowbell.turns_follow_option(was rowbell.subscriptions, worker rowbell.subscriptions)
returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  is_fair constant boolean := worker.settings @> '{"fair": true}';
begin
  update rowbell.subscriptions s set takes_turns = is_fair where s.id = worker.id and s.takes_turns <> is_fair;
  if (is_fair and (found or worker.ordered and not was.ordered)) is not true then
    return;
  end if;
  insert into rowbell.fair_queues (subscription_id, unsorted_xact)
    values (worker.id, case when worker.ordered and was.id is not null then '9223372036854775807'::xid8 end)
    on conflict (subscription_id) do update set checked_seq = 0, unsorted_xact = excluded.unsorted_xact;
  for step in 1..40 loop
    if (rowbell.turns_mend(worker.id)).at_end then
      return;
    end if;
  end loop;
  raise warning 'rowbell: % has a large backlog: its newest jobs take turns once a dispatcher has sorted them',
    worker.name;
end $$;

-- Lets searches skip the finished laps, which vacuum may not have removed. The start follows one call behind, because
-- a relay may be adding turns to a lap that has just ended.
create or replace function rowbell.turns_raise_start(queue rowbell.fair_queues) returns void
language plpgsql as $$
declare
  lowest constant bigint :=
    coalesce((select t.lap from rowbell.turns_ahead(queue.subscription_id, now()) t limit 1), queue.sampled_lap);
begin
  update rowbell.fair_queues q set first_lap = least(q.sampled_lap, lowest), sampled_lap = lowest
   where q.subscription_id = queue.subscription_id and (q.first_lap, q.sampled_lap) <> (lowest, lowest);
end $$;

-- Deletes some turns of a subscription that is gone or no longer needs them, and at last its row of fair_queues.
create or replace function rowbell.turns_forget(worker_id int) returns void
language plpgsql as $$
declare
  stale constant tid[] := array(select t.ctid from rowbell.turns t where t.subscription_id = worker_id limit 50000);
begin
  perform rowbell.turns_delete(stale);
  delete from rowbell.fair_queues q where q.subscription_id = worker_id and stale = '{}';
end $$;

-- Mends the turns of a fair subscription, while many differ and until the deadline. Unsorted ones are checked from the
-- front, after each transaction has ended that may have missed the change of the options.
create or replace function rowbell.turns_check(queue rowbell.fair_queues, deadline timestamptz) returns void
language plpgsql as $$
declare
  step record;
begin
  if queue.unsorted_xact > pg_current_xact_id() then   -- the change has committed; or else this is a restored dump
    update rowbell.fair_queues q set unsorted_xact = pg_current_xact_id(), checked_seq = 0
     where q.subscription_id = queue.subscription_id;
    return;
  elsif queue.unsorted_xact >= pg_snapshot_xmin(pg_current_snapshot()) then
    return;
  end if;
  loop
    step := rowbell.turns_mend(queue.subscription_id);
    exit when step.at_end or step.mended < 1000 and queue.unsorted_xact is null or clock_timestamp() > deadline;
  end loop;
  update rowbell.fair_queues q set unsorted_xact = null
   where q.subscription_id = queue.subscription_id and q.unsorted_xact is not null and step.at_end;
end $$;

-- INTERNAL for dispatcher.
-- The housekeeper's step for the fair queues after after_id. Returns the last id examined (NULL at the end).
create or replace function rowbell.turns_tend(after_id int default 0) returns int
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off set jit = off as $$
declare
  deadline constant timestamptz := clock_timestamp() + interval '1 s';
  queue    rowbell.fair_queues;
  owner    record;
begin
  for examined in 1..100 loop
    select * into queue from rowbell.fair_queues q where q.subscription_id > after_id
     order by q.subscription_id limit 1 for update skip locked;
    after_id := queue.subscription_id;
    exit when not found;
    select s.takes_turns, s.kind in ('builder', 'tracker') as builds into owner
      from rowbell.subscriptions s where s.id = after_id;
    if owner.takes_turns then
      perform rowbell.turns_raise_start(queue);
      perform rowbell.turns_check(queue, deadline);
    elsif owner.builds and exists (select from rowbell.jobs j where j.subscription_id = after_id
                                      and j.event_seq between rowbell.queue_start(after_id) and queue.checked_seq) then
      perform rowbell.turns_raise_start(queue);   -- a builder that is behind gives its turns itself
    else
      perform rowbell.turns_forget(after_id);
    end if;
    exit when owner.builds or clock_timestamp() > deadline;   -- a builder waits for its row until this step ends
  end loop;
  return after_id;
end $$;
