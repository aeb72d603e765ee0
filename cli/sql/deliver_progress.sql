-- How far `rowbell deliver` is.
-- Parameters:
--   @start  when it began, or NULL
-- One row: the time, whether events wait for a relay, and the deliveries since @start.
-- Locks: none. Indexes: events_claim, attempts_started.
select clock_timestamp(), (select b.pending > 0 from rowbell.event_backlog(1) b),
       (select count(*) from rowbell.attempts a join rowbell.subscriptions s on s.id = a.subscription_id
         where a.started_at >= @start::timestamptz and a.class = 'delivered' and s.kind <> 'worker');
