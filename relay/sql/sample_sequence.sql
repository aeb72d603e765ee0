-- The first half of a sample (relay/low_water.h): the highest seq assigned so far.
-- It must run before sample_xid.sql, as a separate statement.
-- Parameters:
--   @window  see window.sql
-- Rows: one: seq, and bulk_end. If one transaction has the next 5,000 events, that is its last event, unless over
-- 20,000 others have followed. Otherwise it is 0.
-- Locks: none. Index: events_claim.
select s.last_value - (not s.is_called)::int as seq,
       coalesce((select l.seq from rowbell.events l
                  where next.xacts[1] = next.xacts[5000] and l.xact = next.xacts[1] and l.seq > s.last_value - 20000
                    and l.fanned_out_at is null and l.poisoned_at is null and l.retry_at is null
                  order by l.seq desc limit 1), 0) as bulk_end
  from rowbell.events_seq_seq s, (select array(
    select e.xact from rowbell.events e
\ir window.sql
     order by e.seq limit 5000) as xacts offset 0) next
