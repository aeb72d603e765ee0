-- Leases of other processes that still run: a new owner of a shard counts them as in flight (max_in_flight holds for
-- the fleet). Only the lowest 200 jobs of a subscription are looked at: leases are given from the low end, and
-- a backlog of a million must not be read. A broker has two batches in flight, and as many jobs may lie between them.
-- A webhook with batches has at most as many.
-- Parameters:
--   @subscription_ids
--   @owner             the process part of our own tokens (token >> 24)
-- Rows: one for each subscription and process that has such leases: subscription, number, process part of the tokens,
-- whether that process has a session here, and where its jobs start. A subscription that has other jobs, ready or
-- held, or a start above 0, has a row with 0 leases. So a subscription without a row needs no claim.
-- Locks: none. Index: jobs_pkey, jobs_waiting_held.
select s.id, coalesce(l.leases, 0), coalesce(l.owner, 0),
       l.owner is not null and exists (
         select from pg_locks k
          where k.locktype = 'advisory' and k.classid = :LOCK_LEASE_OWNER
            and k.objid = (l.owner & 2147483647)::oid and k.objsubid = 2
            and k.database = (select d.oid from pg_database d where d.datname = current_database())),
       s.start
  -- offset 0 makes PostgreSQL compute the start only once for each subscription.
  from (select id, case when (select rowbell.vacuum_is_behind()) then rowbell.queue_start(id) else 0 end as start
          from unnest(@subscription_ids::int[]) id offset 0) s
  left join lateral (
   select j.owner, count(j.owner) as leases
     from (select case when k.lease_until > now() then nullif(k.lease_token >> 24, @owner::bigint) end as owner
             from rowbell.jobs k
            where k.subscription_id = s.id and k.event_seq >= s.start
            order by k.event_seq
            limit (select case when count(*) > 0 then 4 * :JOB_BROKER_BATCH else 200 end
                     from rowbell.subscriptions b
                    where b.id = s.id and (b.kind = 'broker' or b.settings ? 'batch_size'))) j
    group by 1) l on true
 where l.leases is not null or s.start > 0 or s.id in (select rowbell.held_subscriptions());
