-- What a customer sees of an endpoint's undelivered events.

-- Returns the members of an endpoint that count them. Each count reads at most 1,000 jobs from an end of the queue.
create or replace function rowbell.endpoint_backlog(endpoint rowbell.subscriptions) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off set jit = off as $$
declare
  most constant int := 1000;
begin
  -- Unlike =, `= any` keeps the subscription in the order, which only the primary key has
  -- (docs/internals/decisions/0006).
  return (
    select jsonb_build_object(
             'waiting', least(ready.jobs + newest.waiting, most),
             -- A job whose condition has no result fails without an attempt, so only this number tells of it.
             'failed_events', greatest(oldest.poisoned, newest.poisoned),
             'expired_events', greatest(oldest.expired, newest.expired),
             'expired', coalesce((select x.expired from rowbell.expiries x where x.subscription_id = endpoint.id), 0),
             'expire_after_seconds', floor((endpoint.settings ->> 'expire_after_ms')::numeric / 1000))
      from (select count(*) as jobs
              from (select from rowbell.jobs j where j.subscription_id = endpoint.id
                     order by j.event_seq desc limit most) job) ready,
           (select count(*) filter (where job.state = 'poisoned') as poisoned,
                   count(*) filter (where (job.state, job.last_class) = ('cancelled', 'expired')) as expired
              from (select w.state, w.last_class from rowbell.jobs_waiting w
                     where w.subscription_id = any (array[endpoint.id])
                     order by w.subscription_id, w.event_seq limit most) job) oldest,
           -- The oldest jobs may all have expired.
           (select count(*) filter (where job.state = 'poisoned') as poisoned,
                   count(*) filter (where (job.state, job.last_class) = ('cancelled', 'expired')) as expired,
                   count(*) filter (where job.state in ('waiting', 'held')) as waiting
              from (select w.state, w.last_class from rowbell.jobs_waiting w
                     where w.subscription_id = any (array[endpoint.id])
                     order by w.subscription_id desc, w.event_seq desc limit most) job) newest);
end $$;
