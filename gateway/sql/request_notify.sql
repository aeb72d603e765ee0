-- Asks the dispatchers that publish to Redis to send NOTIFY too, while this session lasts (see stream_list.sql).
-- Parameters: none. Rows: one.
-- Locks: advisory (LOCK_NOTIFY_REQUEST, a random key that no other login can take first), session. Index: none.
select pg_try_advisory_lock_shared(:LOCK_NOTIFY_REQUEST, (random() * 2147483647)::int);
