-- Releases the lock of awake.sql, if this session holds it. Rows: one.
select case when current_setting('rowbell.awake', true) = 'true'
            then set_config('rowbell.awake', (not pg_advisory_unlock_shared(:LOCK_RELAY_AWAKE, 0))::text, false) end
