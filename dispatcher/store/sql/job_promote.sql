-- Moves jobs whose time has come from jobs_waiting to jobs; any dispatcher may run it.
-- The jobs of a subscription that is not active are held, so the next call does not read them again.
-- Parameters:
--   @most_jobs
--   @lowest_ms   the range of due times, in milliseconds since 1970
--   @highest_ms
-- Rows: 1: how many were looked at, int[] of the subscriptions that got some, notifications, milliseconds until the
-- next one is due (NULL if none waits, and in a step of a sweep), the due time to continue at. Locks: jobs_waiting
-- rows, SKIP LOCKED. Index: jobs_waiting_due, TID scan.
with due as materialized (
  select k.ctid as at, k.run_at,
         (select s.state = 'active' from rowbell.subscriptions s where s.id = k.subscription_id) as active
    from rowbell.jobs_waiting k
   where k.state = 'waiting' and k.run_at <= now()
     -- A number above this limit would overflow.
     and k.run_at >= timestamptz 'epoch' + least(@lowest_ms::bigint, 10000000000000) * interval '1 millisecond'
     and k.run_at < timestamptz 'epoch' + (least(@highest_ms::bigint, 10000000000000) + 1) * interval '1 millisecond'
   order by k.run_at
   limit @most_jobs::int
     for update of k skip locked
),
held as (
  update rowbell.jobs_waiting w set state = 'held', run_at = null
   where w.ctid = any(array(select d.at from due d where d.active is not true))
),
moved as materialized (
  select * from rowbell.jobs_promote(array(select d.at from due d where d.active))
)
select (select count(*) from due),
       (select coalesce(array_agg(distinct m.subscription_id), '{}') from moved m)::text,
       -- Another process may own their shards.
       (select count(rowbell.notify(:CHANNEL_JOBS, n.lane || ' ' || n.shard || ' ' || n.lowest
                                                   || ' /' || n.ids))
          -- A subquery finds the lane, because a join may read all subscriptions.
          from (select (select rowbell.kind_lane(s.kind) from rowbell.subscriptions s
                         where s.id = m.subscription_id) as lane,
                       m.subscription_id % :SHARD_COUNT as shard, min(m.event_seq) as lowest,
                       string_agg(distinct m.subscription_id::text, ',') as ids
                  from moved m group by 1, 2) n),
       (select ceil(extract(epoch from k.run_at - clock_timestamp()) * 1000)::bigint
          from rowbell.jobs_waiting k
         where k.state = 'waiting' and k.run_at > now() and @highest_ms::bigint = 9223372036854775807
         order by k.run_at
         limit 1),
       (select floor(extract(epoch from case when count(*) = @most_jobs::int then max(d.run_at) else now() end)
                     * 1000)::bigint
          from due d);
