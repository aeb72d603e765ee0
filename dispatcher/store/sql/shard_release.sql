-- Gives shards back.
-- Parameters:
--   @shards       that this session holds
--   @lock_offset  of the lane
-- Rows: one for each: shard, whether it was held. Locks: advisory (LOCK_SHARD, offset + shard), released. Index: none.
select s.shard, pg_advisory_unlock(:LOCK_SHARD, @lock_offset::int + s.shard)
  from unnest(@shards::int[]) s(shard);
