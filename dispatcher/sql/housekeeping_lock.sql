-- One housekeeper at a time.
-- Parameters: none. Rows: 1: taken. Locks: advisory (LOCK_HOUSEKEEPER, 0), session. Index: none.
select pg_try_advisory_lock(:LOCK_HOUSEKEEPER, 0);
