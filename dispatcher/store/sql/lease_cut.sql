-- Ends the leases of processes that are gone, among the jobs that lease_survey.sql reads.
-- Their jobs can be claimed again, and that claim records the attempts as lost.
-- Parameters:
--   @subscription_ids
--   @owners            the process parts of tokens
-- Rows: none. Locks: jobs rows, SKIP LOCKED. Index: jobs_pkey, TID scan.
update rowbell.jobs j
   set lease_until = now() - interval '1 millisecond'
 where j.ctid = any(array(
         select l.at
           from unnest(@subscription_ids::int[], @owners::bigint[]) o(subscription_id, owner)
          cross join lateral (
            select k.at
              from (select c.ctid as at, c.lease_until, c.lease_token
                      from rowbell.jobs c
                     where c.subscription_id = o.subscription_id
                       and c.event_seq >= (select rowbell.queue_start(o.subscription_id))
                     order by c.event_seq
                     limit (select case when count(*) > 0 then 4 * :JOB_BROKER_BATCH else 200 end
                              from rowbell.subscriptions b
                             where b.id = o.subscription_id and (b.kind = 'broker' or b.settings ? 'batch_size'))
                       for update skip locked) k
             where k.lease_until > now() and k.lease_token >> 24 = o.owner) l));
