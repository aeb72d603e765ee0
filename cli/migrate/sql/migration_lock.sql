-- Takes the lock of migration_lock_try.sql, waiting if necessary.
-- One row. Locks: the same advisory lock.
select pg_advisory_xact_lock(:LOCK_MIGRATION);
