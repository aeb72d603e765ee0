-- Whose trouble it is. Some customers' endpoints are always broken, so their trouble raises no alarm, unless only the
-- host can mend it or many customers fail together. Doctor, the gauges and rowbell.backlog all take that from here.

-- Whether Rowbell refused to send a job, as for a wrong sealing key or a right that the owner has lost. A redirect has
-- the class `rejected` too, but it has a status.
create or replace function rowbell.job_was_refused(subscription int, seq bigint) returns boolean
language sql stable strict set search_path = pg_catalog, pg_temp
return (select a.status is null from rowbell.attempts_stored a
         where a.event_seq = seq and a.subscription_id = subscription and a.class = 'rejected'
         order by a.attempt desc limit 1);

-- Whether no dispatcher has tried a subscription for five minutes, although nothing tells it to wait. A dead proxy has
-- that effect, because it causes no attempts.
create or replace function rowbell.subscription_is_neglected(subscription int) returns boolean
language sql stable set search_path = pg_catalog, pg_temp
return (select greatest(s.created_at, h.last_success_at, h.last_failure_at, h.not_before)
                 < now() - greatest(300, 2 / (s.settings ->> 'rate')::float8) * interval '1 second'
               and (select j.lease_until > now() from rowbell.jobs j
                     where j.subscription_id = s.id and j.event_seq >= (select rowbell.queue_start(s.id))
                     order by j.event_seq limit 1) is not true
          from rowbell.subscriptions s
          left join lateral (select * from rowbell.subscription_state k
                              where k.subscription_id = s.id limit 1) h on true
         where s.id = subscription);

-- INTERNAL for dispatcher.
-- Returns the rows of rowbell.backlog_rows without idle subscriptions, and these columns:
--   of_customer       it is a customer's endpoint, and nothing shows that the host has caused its trouble
--   stuck_since       when an active endpoint of a customer began to fail or to be late; otherwise NULL
--   oldest_at         when the event of its oldest job occurred
--   beyond_retention  for how long that event has outlived the retention; NULL if it has not, or if its jobs expire
create or replace function rowbell.trouble_rows(most int)
returns table (id int, name text, kind text, health text, ready bigint, waiting bigint, held bigint, poisoned bigint,
               poisoned_by_class jsonb, oldest_due_seconds bigint, failing_since timestamptz, next_try_at timestamptz,
               last_error text, of_customer boolean, stuck_since timestamptz, oldest_at timestamptz,
               beyond_retention interval)
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
begin
  return query
  with backlog as materialized (
    select b.*, s.*, (select e.occurred_at from rowbell.events e where e.seq = b.first_seq limit 1) as oldest_at,
           (b.last_seq_by_class ->> 'condition')::bigint as condition_seq
      from rowbell.backlog_rows(most, with_idle => false) b
     cross join lateral (select k.customer is not null as has_customer, k.settings ? 'expire_after_ms' as expires
                           from rowbell.subscriptions k where k.id = b.id limit 1) s),
  -- Conditions that got no value, as for a dropped column. The check is slow, and such a cause hits many endpoints at
  -- once, so the latest 100 stand for all.
  without_values as materialized (
    select c.id
      from (select b.id, b.condition_seq from backlog b where b.has_customer and b.condition_seq is not null
             order by b.condition_seq desc, b.id limit 100) c
     where rowbell.condition_lacks(c.id, c.condition_seq) is not null),
  -- The housekeeper notes its retention there. Until it has, the default of --keep-events applies.
  retention (since) as materialized (
    select now() - coalesce((select g.keep_ms * interval '1 millisecond' from rowbell.growth g where g.name = 'events'),
                            interval '7 days'))
  select b.id, b.name, b.kind, b.health, b.ready, b.waiting, b.held, b.poisoned, b.poisoned_by_class,
         b.oldest_due_seconds, b.failing_since, b.next_try_at, b.last_error,
         case when not b.has_customer or b.poisoned_by_class ? 'lost' then false
              when b.id in (select w.id from without_values w) then false
              when rowbell.job_was_refused(b.id, (b.last_seq_by_class ->> 'rejected')::bigint) then false
              when b.health = 'ok' and b.oldest_due_seconds > 300 then not rowbell.subscription_is_neglected(b.id)
              else true end,
         case when not b.has_customer then null
              when b.health = 'failing' then b.failing_since
              when b.health = 'ok' and b.oldest_due_seconds > 60
              then now() - b.oldest_due_seconds * interval '1 second' end,
         b.oldest_at, case when not b.expires and b.oldest_at < r.since then r.since - b.oldest_at end
    from backlog b cross join retention r;
end $$;

-- INTERNAL for dispatcher.
-- Decides whether many customers fail together. `stuck_since` maps ids to that column of rowbell.trouble_rows. A
-- customer is stuck if an endpoint of its own is, and no other has had a delivery for ten minutes. Many fail together
-- if at least five are stuck, and
--   - they are more than half of all customers, or
--   - five of them have stopped, and those outnumber the customers that had a delivery in the last ten minutes, or
--     after half of them had stopped. With events in bursts, the healthy have had no delivery since the last burst.
-- The second case finds an outage while most customers are quiet. An endpoint has stopped if it once worked, gets
-- nothing now, and became stuck at most an hour before the last delivery to any customer. That leaves out the endpoints
-- that are always broken, and still holds when an outage lasts for days.
create or replace function rowbell.customers_outage(stuck_since jsonb)
returns table (customers bigint, stuck bigint, delivering bigint, is_outage boolean)
language plpgsql stable security definer set search_path = pg_catalog, pg_temp set jit = off
set enable_nestloop = off set enable_seqscan = on set plan_cache_mode = force_generic_plan as $$
declare
  lately constant timestamptz := now() - interval '10 minutes';
begin
  return query
  -- All endpoints are read, so a merge or a hash costs less than a probe for each, whatever the statistics say.
  with endpoints as materialized (
    select s.customer, h.last_success_at, h.failing_since, (stuck_since ->> s.id::text)::timestamptz as since
      from rowbell.subscriptions s left join rowbell.subscription_state h on h.subscription_id = s.id
     where s.customer is not null),
  judged as not materialized (
    select e.*, e.since is not null and e.last_success_at is not null
                and e.since > (select max(k.last_success_at) - interval '1 hour' from endpoints k)
                and (e.failing_since is not null or e.last_success_at < now() - interval '1 minute') as has_stopped
      from endpoints e),
  stop (at) as (select percentile_disc(0.5) within group (order by j.since) from judged j where j.has_stopped),
  by_customer as (
    select bool_or(j.since is not null) as has_stuck, bool_or(j.has_stopped) as has_stopped,
           bool_or(j.since is null and j.last_success_at > lately) is true as delivers,
           bool_or(j.since is null and j.last_success_at > (select s.at from stop s)) as went_on
      from judged j group by j.customer collate "C")
  select t.customers, t.stuck, t.delivering,
         (t.stuck >= 5 and t.stuck * 2 > t.customers) or (t.stopped >= 5 and t.stopped > t.working)
    from (select count(*) as customers, count(*) filter (where c.delivers) as delivering,
                 count(*) filter (where c.delivers or c.went_on) as working,
                 count(*) filter (where c.has_stuck and not c.delivers) as stuck,
                 count(*) filter (where c.has_stopped and not c.delivers) as stopped
            from by_customer c) t;
end $$;
