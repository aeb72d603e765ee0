-- How far the stream is behind. Gateways ask every few seconds, tell their clients, and report it to the console.

-- INTERNAL for gateway.
-- Returns the age in seconds of the oldest change that is on its way to the stream's log, 0 if there is none, and NULL
-- if a table is locked. It reads the front of each queue: the outbox, the stream's jobs, and the jobs and due roots of
-- the builders that stream something. What is set aside, waiting or held does not count, because it delays nothing
-- else. Poison counts until a housekeeper has taken it (housekeeping/stream_rescue.sql).
--
-- An event has the time of its write, which can be long before its commit or its requeue. But a lag grows no faster
-- than time passes, so the caller gives at_most: its last result plus the seconds since then, or NULL at first.
create or replace function rowbell.stream_lag(at_most float8) returns float8
language plpgsql stable security definer set search_path = pg_catalog, pg_temp set lock_timeout = '50ms'
set enable_seqscan = off set enable_bitmapscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  most_events constant int := 100;
  stream      int;
  oldest      timestamptz;
begin
  select t.subscription_id into stream from rowbell.streams t where t.id = 1 and t.state <> 'off';
  if not found then
    return 0;
  end if;
  with feeding as materialized (
    select s.id, t.tick_seq, case when t.begun_at is not null then t.due_at end as due_at
      from (select stream as id
            union
            select o.subscription_id from rowbell.built_types() o where rowbell.object_feeds_stream(o)) f
     cross join lateral (select k.id from rowbell.subscriptions k where k.id = f.id and k.state = 'active' limit 1) s
      left join lateral (select * from rowbell.trackers k where k.subscription_id = s.id limit 1) t on true
  )
  select least(
    -- Domain events are not streamed. But a change may wait behind so many that the search gives up.
    (select min(e.occurred_at) filter (where e.op is not null or e.place = most_events)
       from (select k.occurred_at, k.op, row_number() over (order by k.seq) as place from rowbell.events k
              where k.fanned_out_at is null and k.poisoned_at is null and k.retry_at is null
                and k.seq >= (select rowbell.events_start())
              order by k.seq limit most_events) e),
    (select (select e.occurred_at from rowbell.events e where e.seq = c.event_seq limit 1)
       from rowbell.stranded_changes c where not c.needs_reset order by c.needs_reset, c.event_seq limit 1),
    (select min(least(
              (select (select e.occurred_at from rowbell.events e where e.seq = j.event_seq limit 1)
                 from rowbell.jobs j
                where j.subscription_id = f.id and j.event_seq >= (select rowbell.queue_start(f.id))
                  and j.event_seq is distinct from f.tick_seq
                order by j.event_seq limit 1),
              (select d.due_at from rowbell.due_roots d
                where d.subscription_id = f.id and d.due_at >= f.due_at order by d.due_at limit 1)))
       from feeding f))
    into oldest;
  return greatest(least(coalesce(date_part('epoch', now() - oldest), 0), at_most), 0);
exception when lock_not_available then
  return null;   -- the caller's reads of the log are queued behind this call
end $$;
