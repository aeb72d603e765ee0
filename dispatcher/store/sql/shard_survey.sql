-- Counts dispatchers and held shards from the lock table. Any login can take an advisory lock.
-- So only sessions with a dispatcher's rights count as dispatchers; otherwise shards would be left for them.
-- A shard that another login holds counts as held, and `rowbell doctor` reports it.
-- Parameters:
--   @lock_offset  of the lane
-- Rows: 1: dispatchers present, bit mask of the 64 shards that somebody holds. Locks: none. Index: none; pg_locks is
-- memory.
select count(*) filter (where l.objid::int = @lock_offset::int + :SHARD_COUNT and exists (
         select from pg_stat_activity a
          where a.pid = l.pid and has_table_privilege(a.usesysid, 'rowbell.jobs', 'delete'))),
       coalesce(bit_or(1::bigint << (l.objid::int - @lock_offset::int))
                  filter (where l.objid::int - @lock_offset::int between 0 and :SHARD_COUNT - 1), 0)
  from pg_locks l
 where l.locktype = 'advisory'
   and l.database = (select d.oid from pg_database d where d.datname = current_database())
   and l.classid = :LOCK_SHARD
   and l.objsubid = 2
   and l.granted;
