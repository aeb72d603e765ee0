-- Takes the lock that lets one migration of this database run at a time.
-- One row: taken boolean. Locks: advisory lock LOCK_MIGRATION, kept until the transaction ends.
select pg_try_advisory_xact_lock(:LOCK_MIGRATION) as taken;
