-- Step 3 of schema/tenants/tenant_timers.sql.
-- Parameters:
--   @move
--   @batch
--   @withheld  the result of step 2
-- One row: how many timers have moved. Locks: the scope's arrival, the batch's timers. Index: timers_pkey.
select rowbell.timers_activate(@move::uuid, @batch::uuid, @withheld::uuid[]);
