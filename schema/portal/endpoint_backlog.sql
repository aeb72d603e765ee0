-- What a customer sees of an endpoint's undelivered events.
-- Each count reads at most 1,000 jobs from an end of a queue.

-- Counts the jobs that are set aside. `gap` has the members that tell of events which will not come by themselves.
create or replace function rowbell.endpoint_set_aside(endpoint_id int, out waiting bigint, out gap jsonb)
language plpgsql stable set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan
set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off set jit = off as $$
declare
  most constant int := 1000;
begin
  -- Unlike =, `= any` keeps the subscription in the order, which only the primary key has
  -- (docs/internals/decisions/0006).
  with newest as materialized (   -- the oldest jobs may all have expired
    select w.event_seq, w.state, w.last_class from rowbell.jobs_waiting w
     where w.subscription_id = any (array[endpoint_id]) order by w.subscription_id desc, w.event_seq desc limit most)
  select count(*) filter (where job.is_new and job.state in ('waiting', 'held')), jsonb_build_object(
           -- A job whose condition has no result fails without an attempt, so only this number tells of it.
           'failed_events', least(count(*) filter (where job.state = 'poisoned'), most),
           'expired_events',
           least(count(*) filter (where job.last_class = 'expired' and job.state = 'cancelled'), most),
           'expired', coalesce((select x.expired from rowbell.expiries x where x.subscription_id = endpoint_id), 0))
    into waiting, gap
    from (select true as is_new, n.* from newest n
          union all
          (select false, w.event_seq, w.state, w.last_class from rowbell.jobs_waiting w
            where w.subscription_id = any (array[endpoint_id]) and w.event_seq < (select min(n.event_seq) from newest n)
            order by w.subscription_id, w.event_seq limit most)) job;
end $$;

-- Returns the members of an endpoint that count its undelivered events.
create or replace function rowbell.endpoint_backlog(endpoint rowbell.subscriptions) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off set jit = off as $$
declare
  most constant int := 1000;
begin
  return (
    select aside.gap || jsonb_build_object(
             'waiting', least(ready.jobs + aside.waiting, most),
             'expire_after_seconds', floor((endpoint.settings ->> 'expire_after_ms')::numeric / 1000))
      from (select count(*) as jobs
              from (select from rowbell.jobs j where j.subscription_id = endpoint.id
                     order by j.event_seq desc limit most) job) ready,
           rowbell.endpoint_set_aside(endpoint.id) aside);
end $$;
