-- Runs before and after a claim or an append, to measure it (common/queue/queue_scan.h).
-- Only ordered claims read events_claim.
-- Parameters: none. Rows: 1: a running count of the index entries that were read, and the highest seq assigned so far.
-- Locks: none.
select pg_stat_get_xact_tuples_returned(to_regclass('rowbell.jobs_pkey'))
         + pg_stat_get_xact_tuples_returned(to_regclass('rowbell.events_claim')),
       s.last_value
  from rowbell.events_seq_seq s;
