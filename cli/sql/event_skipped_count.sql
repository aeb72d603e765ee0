-- Counts the subscriptions that did not get an event.
-- Parameters:
--   @seq
--   @subscription  or NULL
-- One row: how many rows event_skipped.sql has without a limit; whether the subscription exists.
-- Locks: none. Index: events_pkey.
select count(*) filter (where e.fanned_out_at is not null and (s.id = any (e.fanout)) is not true),
       @subscription::text is null or count(*) > 0
  from rowbell.events e, rowbell.subscriptions s
 where e.seq = @seq::bigint and (@subscription::text is null or s.name = @subscription);
