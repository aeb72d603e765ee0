-- Takes the awake lock, a shared session lock. Writers test it (rowbell.relays_sleep) and send no NOTIFY while it is held.
-- If it is refused, writers only send more NOTIFYs. Rows: one: taken.
select pg_try_advisory_lock_shared(:LOCK_RELAY_AWAKE, 0) as taken
