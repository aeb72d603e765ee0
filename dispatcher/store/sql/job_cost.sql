-- Runs before and after a claim or an append, to measure it (common/queue/queue_scan.h).
-- Parameters: none. Rows: 1: a running count of the index entries that were read, the highest seq assigned so far,
-- and the most entries that jobs_pkey can hold. Locks: none.
select rowbell.queue_entries_read(), s.last_value,
       pg_relation_size(to_regclass('rowbell.jobs_pkey')) / 20   -- an entry has at least 20 bytes
  from rowbell.events_seq_seq s;
