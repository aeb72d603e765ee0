-- The subscriptions that have a job without a running lease.
-- Parameters: none.
-- Rows: 1: int[] of their ids, or NULL while vacuum is behind, because the search would read every delivered job; and
-- whether the queue of notifications is near the level at which rowbell.notify stops sending; and whether a
-- test waits for test_claim.sql.
-- Locks: none. Index: jobs_pkey, one probe for each of these subscriptions.
with recursive ready (id) as (
  select 0
  union all
  select (select j.subscription_id from rowbell.jobs j
           where j.subscription_id > r.id and (j.lease_until is null or j.lease_until < now())
           order by j.subscription_id limit 1)
    from ready r where r.id is not null
)
select case when not rowbell.vacuum_is_behind() then array(select r.id from ready r where r.id > 0) end::text,
       pg_notification_queue_usage() > 0.4,
       (select true from rowbell.endpoint_tests t
         where t.lease_until is null or t.lease_until < now() order by t.event_seq limit 1) is true;
