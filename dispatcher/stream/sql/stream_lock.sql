-- Admits one appender at a time. It is a separate statement because the append's snapshot must be newer than the lock.
-- The settings fix the append's plan, as in job_mode.sql. Planning it each time took twice as long as running it.
-- With a sort, the search for the newest position could read the whole log (docs/internals/decisions/0006-plans.md).
-- Parameters:
--   @stream_id
-- Rows: 1. Locks: advisory (LOCK_STREAM_APPEND, stream), until the transaction ends. Index: none.
select set_config('plan_cache_mode', 'force_generic_plan', true), set_config('enable_sort', 'off', true),
       pg_advisory_xact_lock(:LOCK_STREAM_APPEND, @stream_id::int);
