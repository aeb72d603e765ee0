-- The outbox and the largest other tables, with live and dead rows.
-- Shows the effect of retention, old snapshots and missing vacuums.
-- Rows: by size, with indexes, and the size that the present rate leads to; all numbers come from statistics.
-- Locks: none.
select t.name as table, rowbell.live_rows(t.relation) as rows, pg_stat_get_dead_tuples(t.relation) as dead, t.bytes,
       t.expected_bytes
  from (select * from rowbell.table_sizes() z order by z.name = 'events' desc, z.bytes desc, z.name limit 6) t
 order by t.bytes desc, t.name;
