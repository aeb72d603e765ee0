-- Announces this session as a dispatcher, with two shared locks that last as long as the session. Dispatchers count the
-- holders of the first lock. The second lock shows that the process that owns a lease is still connected.
-- Parameters:
--   @lock_offset  of the lane
--   @owner        the process part of our tokens
-- Rows: 1. Locks: advisory (LOCK_SHARD, offset + SHARD_COUNT) and (LOCK_LEASE_OWNER, the lower 31 bits of the process
-- part), shared, session. Index: none.
select pg_try_advisory_lock_shared(:LOCK_SHARD, @lock_offset::int + :SHARD_COUNT),
       pg_try_advisory_lock_shared(:LOCK_LEASE_OWNER, (@owner::bigint & 2147483647)::int);
