-- Lets one apply run at a time. $1 the process ID that the server announced.
-- A pooler invents one, and its sessions are shared, so there only the single steps take turns.
-- Rows: one or none. Locks: advisory lock LOCK_APPLY, until the session ends.
select pg_advisory_lock(:LOCK_APPLY, 0) where pg_backend_pid() = $1::int;
