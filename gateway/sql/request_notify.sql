-- Asks the dispatchers that publish to Redis to send NOTIFY too, while this session lasts (see stream_list.sql).
-- Parameters: none. Rows: one. Locks: advisory (0x726f776e, a random key that no other login can take first), session.
-- Index: none.
select pg_try_advisory_lock_shared(1919907694, (random() * 2147483647)::int);
