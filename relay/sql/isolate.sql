-- The first waiting events, to be retried one by one. They are roughly the batch of the pass that failed.
-- Parameters:
--   @window  of that pass (window.sql)
-- Rows: seq, fanout_attempts. Locks: none. Index: events_claim.
select e.seq, e.fanout_attempts
  from rowbell.events e
\ir window.sql
 order by e.seq
 limit 200
