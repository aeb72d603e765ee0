-- The running processes. Rows: one each. Locks: none.
select p.program, p.host, p.pid, p.version, p.started_at, p.redis, p.clock_offset_seconds, p.shards
  from rowbell.processes p
 order by p.program, p.host, p.pid;
