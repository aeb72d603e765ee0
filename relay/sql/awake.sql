-- Takes the awake lock, a shared session lock.
-- Writers test it (rowbell.relays_sleep) and send no NOTIFY while it is held.
-- If it is refused, writers only send more NOTIFYs. A setting remembers it, so the session never holds it twice.
-- Rows: one.
select set_config('rowbell.awake', (case when current_setting('rowbell.awake', true) = 'true' then true
                                         else pg_try_advisory_lock_shared(:LOCK_RELAY_AWAKE, 0) end)::text, false)
