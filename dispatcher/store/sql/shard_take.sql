-- Tries to become the owner of shards.
-- Parameters:
--   @shards       that this session does not hold. A session lock that is taken twice must be released twice
--   @lock_offset  of the lane
-- Rows: one for each: shard, whether it is ours now. Locks: advisory (LOCK_SHARD, offset + shard), session. Index:
-- none.
select s.shard, pg_try_advisory_lock(:LOCK_SHARD, @lock_offset::int + s.shard)
  from unnest(@shards::int[]) s(shard);
