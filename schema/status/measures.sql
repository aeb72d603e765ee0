-- What the housekeeper measures for each queue and lane. Workers and builders end their jobs in SQL, so the delay of
-- all lanes is read from the stored attempts. A delivery pays nothing for that.

-- INTERNAL for dispatcher.
-- Returns the subscriptions that have series of their own. One with a scope may be one of thousands that an application
-- adds for its tenants, unless a file declares it. Index: subscriptions_own.
create or replace function rowbell.own_queues() returns table (id int, name text)
language sql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off set jit = off
begin atomic
  select s.id, s.name
    from (select k.subscription_id from rowbell.managed k where k.subscription_id is not null
           order by k.subscription_id limit 500) m
   cross join lateral (select * from rowbell.subscriptions k where k.id = m.subscription_id limit 1) s
   where s.customer is null
  union
  select s.id, s.name from (values ('worker', 500), ('other', 100)) as g (name, most)
   cross join lateral (select k.id, k.name from rowbell.subscriptions k
                        where k.customer is null and k.scope is null
                          and case k.kind when 'worker' then 'worker' else 'other' end between g.name and g.name
                        order by case k.kind when 'worker' then 'worker' else 'other' end, k.id limit g.most) s;
end;

-- INTERNAL for dispatcher.
-- Returns the first jobs of each subscription, among which are the running ones: an equal share of 10,000, but at least
-- `fewest`.
create or replace function rowbell.first_jobs(subscription_ids int[], fewest int) returns setof rowbell.jobs
language plpgsql stable set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
begin
  return query
  select j.* from unnest(subscription_ids) as s (id) cross join lateral (
    select * from rowbell.jobs k where k.subscription_id = s.id and k.event_seq >= (select rowbell.queue_start(s.id))
     order by k.event_seq limit greatest(10000 / greatest(cardinality(subscription_ids), 1), fewest)) j;
end $$;

-- Returns the attempts that began in a period, and those of `running`, which began before it and had not ended then.
-- Index: attempts_time (BRIN), attempts_event.
create or replace function rowbell.attempts_since(since timestamptz, until timestamptz, running jsonb)
returns table (subscription_id int, seq bigint, attempt smallint, ended_at timestamptz, outcome text, manual boolean)
language plpgsql stable set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = on set jit = off set plan_cache_mode = force_generic_plan as $$
begin
  return query
  select a.subscription_id, a.event_seq, a.attempt, a.started_at + coalesce(a.total_ms, 0) * interval '1 millisecond',
         case when a.class = 'delivered' then a.class when a.code is distinct from 'postponed' then 'failed' end,
         a.manual
    from ((select k.subscription_id, k.event_seq, k.attempt, k.started_at, k.total_ms, k.class, k.code, k.manual
             from rowbell.attempts k where k.started_at > since and k.started_at <= until limit 1000000)
          union all
          select k.* from jsonb_array_elements(running) as job cross join lateral (
            select t.subscription_id, t.event_seq, t.attempt, t.started_at, t.total_ms, t.class, t.code, t.manual
              from rowbell.attempts_of((job ->> 1)::bigint) t
             where t.subscription_id = (job ->> 0)::int and t.attempt = (job ->> 2)::int
             order by t.started_at desc limit 1) k
           where k.started_at <= since) a;
end $$;

-- INTERNAL for dispatcher.
-- Returns what has happened since the last call. The first row has only `memory`, for the next call. Each other row
-- adds `amount` to a counter, or that many observations of `seconds` to a histogram.
--   before  `until`: where the last call's period has ended; `running`: the attempts that were under way then
create or replace function rowbell.outcomes_since(before jsonb)
returns table (memory jsonb, metric text, label text, outcome text, amount bigint, seconds float8)
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  most_read constant int := 2000;   -- events of one lane; beyond that, each one that is read stands for several
  -- A builder's batch has no lease, and may commit this long after it began.
  until     constant timestamptz := now() - interval '5 s';
  -- After a timeout, a longer period would time out again.
  since     constant timestamptz := greatest((before ->> 'until')::timestamptz, until - interval '3 min');
begin
  memory := jsonb_build_object('until', until, 'running', (
    select coalesce(jsonb_agg(jsonb_build_array(j.subscription_id, j.event_seq, j.attempts)), '[]')
      from rowbell.first_jobs(rowbell.subscriptions_with_jobs(), fewest => 2) j where j.lease_until is not null));
  return next;
  return query
  with ended as (
    select * from rowbell.attempts_since(since, until, before -> 'running')
    union all   -- the stream keeps no attempts, but a position is never below its time
    select t.subscription_id, g.event_seq, 1::smallint, g.appended_at, 'delivered', false
      from rowbell.streams t cross join lateral (
        select * from rowbell.stream_log k
         where k.stream_id = t.id and k.position >= (extract(epoch from since) * 1000000)::bigint
         order by k.position limit 1000000) g
     where g.appended_at > since and g.appended_at <= until and g.event_seq > 0),   -- its first entry has no event
  by_queue as materialized (
    select q.*, s.lane, s.is_own, s.created_at,
           ceil(sum(cardinality(q.seqs)) over (partition by s.lane, s.is_own) / most_read::float8)::int as weight
      from (select a.subscription_id as id, count(*) filter (where a.outcome = 'delivered') as delivered,
                   count(*) filter (where a.outcome = 'failed') as failed,
                   array_agg(a.seq) filter (where counts) as seqs, array_agg(a.attempt) filter (where counts) as tries,
                   array_agg(a.ended_at) filter (where counts) as ends
              from ended a, lateral (select a.outcome = 'delivered' and not a.manual) as c (counts)
             group by a.subscription_id) q
     cross join lateral (select rowbell.kind_label(k.kind) as lane, k.created_at,
                                k.customer is null and (k.scope is null or exists (
                                  select from rowbell.managed m where m.subscription_id = k.id)) as is_own
                           from rowbell.subscriptions k where k.id = q.id limit 1) s),
  delays as materialized (
    select q.lane, q.is_own, sum(q.weight) as deliveries,
           greatest(round(extract(epoch from d.ended_at - e.written_at), 4), 0)::float8 as delay
      from by_queue q
     cross join lateral (select * from unnest(q.seqs, q.tries, q.ends) as u (seq, attempt, ended_at)
                          where hashint8extended(u.seq, q.id) % q.weight = 0 offset 0) d
     cross join lateral (select rowbell.event_time(v) as written_at from rowbell.events v
                          where v.seq = d.seq and (v.fanned_out_at < q.created_at) is not true   -- else a replay
                            -- No application has written these.
                            and rowbell.event_kind(v) not in ('repair', 'continuation', 'backfill') limit 1) e
     -- A worker that postpones a job wants it to be late, and a requeue may need several attempts.
     where case when d.attempt = 1 then true else not exists (
             select from rowbell.attempts_of(d.seq) t
              where t.subscription_id = q.id and (t.manual or t.code = 'postponed')) end
     group by 1, 2, 4),
  counted (totals) as materialized (select jsonb_object_agg(q.id, array[q.delivered, q.failed]) from by_queue q)
  select null::jsonb, 'rowbell_queue_attempts_total', q.name, o.name,
         coalesce((c.totals -> q.id::text ->> o.place)::bigint, 0), null::float8
    from counted c, rowbell.own_queues() q, (values ('delivered', 0), ('failed', 1)) as o (name, place)
  union all
  select null, 'rowbell_delivery_delay_seconds', d.lane, null, d.deliveries, d.delay from delays d
  union all
  select null, 'rowbell_own_delivery_delay_seconds', d.lane, null, d.deliveries, d.delay from delays d where d.is_own;
end $$;
