-- Lets the next apply run.
-- Parameters: as in apply_lock.sql
-- Rows: one or none. Locks: none.
select pg_advisory_unlock(:LOCK_APPLY, 0) where pg_backend_pid() = @pid::int;
