-- Counts the subscriptions that did not get an event, and those that did.
-- Parameters:
--   @seq
--   @subscription  or NULL
-- One row: how many rows event_skipped.sql has without a limit; whether the subscription exists; how many rows
-- event_fanout.sql has without a limit.
-- Locks: none. Index: events_pkey.
with fanout as materialized (select unnest(e.fanout) as id from rowbell.events e where e.seq = @seq::bigint)
select count(*) filter (where e.fanned_out_at is not null and s.id not in (select f.id from fanout f)),
       @subscription::text is null or count(*) > 0,
       case when @subscription is null then (select count(*) from fanout)
            else count(*) filter (where s.id in (select f.id from fanout f)) end
  from rowbell.events e, rowbell.subscriptions s
 where e.seq = @seq and (@subscription::text is null or s.name = @subscription);
