-- How far the stream is behind. Gateways ask every few seconds, tell their clients, and report it to the console.

-- Returns the subscriptions through which changes reach the stream: its own, and the builders that stream something.
-- Each time is that of the oldest such change, or NULL. A tracker's tick is no change, unless it has failed.
--   due_since     of its ready and running jobs, and its due roots
--   parked_since  of its jobs that a pause holds, or that wait for a retry. A blocked job is behind one of these, or
--                 behind poison, of which pages are told (objects/stranded.sql).
-- Sorting is off for the index jobs_waiting_held (jobs/held.sql).
create or replace function rowbell.stream_feeders()
returns table (name text, state text, due_since timestamptz, parked_since timestamptz)
language plpgsql stable rows 5 set search_path = pg_catalog, pg_temp set enable_seqscan = off
set enable_bitmapscan = off set enable_sort = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  most_jobs    constant int := 100;
  most_retries constant int := 10000;
begin
  return query
  select s.name, s.state,
         least((select e.occurred_at from rowbell.events e where e.seq = front.due_seq limit 1),
               (select d.due_at from rowbell.due_roots d
                 where d.subscription_id = f.id and d.due_at >= t.due_at and t.begun_at is not null
                 order by d.due_at limit 1)),
         (select e.occurred_at from rowbell.events e where e.seq = front.parked_seq limit 1)
    from (select k.subscription_id from rowbell.streams k where k.id = 1
          union
          select o.subscription_id from rowbell.built_types() o where rowbell.object_feeds_stream(o)) f (id)
   cross join lateral (select k.name, k.state from rowbell.subscriptions k where k.id = f.id limit 1) s
    left join lateral (select * from rowbell.trackers k where k.subscription_id = f.id limit 1) t on true
   cross join lateral (
     select (select j.event_seq from rowbell.jobs j
              where j.subscription_id = f.id and j.event_seq >= (select rowbell.queue_start(f.id))
                and (j.event_seq is distinct from t.tick_seq or j.attempts > 0)
              order by j.event_seq limit 1),
            coalesce(
              (select w.event_seq from rowbell.jobs_waiting w
                where w.subscription_id between f.id and f.id and w.state = 'held' and not w.blocked
                  and w.event_seq is distinct from t.tick_seq
                order by w.subscription_id, w.event_seq limit 1),
              -- No index has the retries of one subscription. If poison fills the front of its queue, they are
              -- searched among the next retries of all subscriptions.
              (select coalesce(
                        min(w.event_seq) filter (where w.state = 'waiting'
                                                   and (w.event_seq is distinct from t.tick_seq or w.attempts > 0)),
                        case when count(*) = most_jobs then (
                          select min(r.event_seq)
                            from (select * from rowbell.jobs_waiting k
                                   where k.state = 'waiting' order by k.run_at limit most_retries) r
                           where r.subscription_id = f.id and r.attempts > 0) end)
                 from (select * from rowbell.jobs_waiting k where k.subscription_id between f.id and f.id
                        order by k.subscription_id, k.event_seq limit most_jobs) w))
     offset 0) front (due_seq, parked_seq);   -- offset 0: each search runs once, and not for each row of events
end $$;

-- INTERNAL for gateway.
-- Returns the age in seconds of the oldest change that is on its way to the stream's log, 0 if there is none, and NULL
-- if a table is locked. It reads the front of the outbox, and of each queue of stream_feeders. An event that is set
-- aside does not count, because it soon passes or is poisoned. Poison counts until a housekeeper has taken it
-- (housekeeping/stream_rescue.sql).
--
-- An event has the time of its write, which can be long before its commit or its requeue. But a lag grows no faster
-- than time passes, so the caller gives at_most: its last result plus the seconds since then, or NULL at first.
create or replace function rowbell.stream_lag(at_most float8) returns float8
language plpgsql stable security definer set search_path = pg_catalog, pg_temp set lock_timeout = '50ms'
set enable_seqscan = off set enable_bitmapscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  most_events constant int := 100;
  oldest      timestamptz;
begin
  if not exists (select from rowbell.streams t where t.id = 1 and t.state <> 'off') then
    return 0;
  end if;
  select least(
    -- Domain events are not streamed. But a change may wait behind so many that the search gives up.
    (select min(e.occurred_at) filter (where e.op is not null or e.place = most_events)
       from (select k.occurred_at, k.op, row_number() over (order by k.seq) as place from rowbell.events k
              where k.fanned_out_at is null and k.poisoned_at is null and k.retry_at is null
                and k.seq >= (select rowbell.events_start())
              order by k.seq limit most_events) e),
    (select (select e.occurred_at from rowbell.events e where e.seq = c.event_seq limit 1)
       from rowbell.stranded_changes c where not c.needs_reset order by c.needs_reset, c.event_seq limit 1),
    (select min(least(f.due_since, f.parked_since)) from rowbell.stream_feeders() f))
    into oldest;
  return greatest(least(coalesce(date_part('epoch', now() - oldest), 0), at_most), 0);
exception when lock_not_available then
  return null;   -- the caller's reads of the log are queued behind this call
end $$;
