-- Releases the lock of awake.sql, the only advisory lock of this session. The relay takes it again whenever its other connection
-- comes back, so the session may hold it several times. Rows: one.
select pg_advisory_unlock_all()
