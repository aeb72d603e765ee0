-- The first waiting events, to be retried one by one. They are roughly the batch of the pass that failed.
-- Rows: seq, fanout_attempts. Locks: none. Index: events_claim.
select e.seq, e.fanout_attempts
  from rowbell.events e
 where e.fanned_out_at is null and e.poisoned_at is null and e.retry_at is null
 order by e.seq
 limit 200
