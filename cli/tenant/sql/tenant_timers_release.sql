-- Step 2 of schema/tenants/tenant_timers.sql.
-- Parameters:
--   @batch
--   @versions
-- One row: the timers that were not released. Locks: the batch's timers, without waiting. Index: timers_pkey.
select rowbell.timers_release(@batch::uuid, @versions::jsonb);
