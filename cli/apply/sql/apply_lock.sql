-- Lets one apply run at a time.
-- A pooler invents one, and its sessions are shared, so there only the single steps take turns.
-- Parameters:
--   @pid  the process ID that the server announced
-- Rows: one or none. Locks: advisory lock LOCK_APPLY, until the session ends.
select pg_advisory_lock(:LOCK_APPLY, 0) where pg_backend_pid() = @pid::int;
