-- Step 1 of schema/tenants/tenant_timers.sql, with the row of tenant_timers.sql.
-- Parameters:
--   @move
--   @originals
--   @versions
-- At most one row: batch, versions. Locks: the scope's arrival, and timers with the same keys.
select s.batch, s.versions from rowbell.timers_stage(@move::uuid, @originals::rowbell.timers[], @versions::jsonb) s;
