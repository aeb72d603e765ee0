-- How far `rowbell deliver` is.
-- Parameters:
--   @start  when it began, or NULL
--   @round  when its last round began, or NULL
-- One row: the time, whether it needs another round, and the deliveries since @start. It does if events wait for a
-- relay, or if a builder has worked, which makes jobs for lanes that may have ended. No other index is ordered.
-- Locks: none. Indexes: events_claim, attempts_started.
select clock_timestamp(),
       (select b.pending > 0 from rowbell.event_backlog(1) b) or exists (
         select from rowbell.attempts a join rowbell.subscriptions s on s.id = a.subscription_id
          where a.started_at >= @round::timestamptz and s.kind = 'index' and s.ordered),
       (select count(*) from rowbell.attempts a join rowbell.subscriptions s on s.id = a.subscription_id
         where a.started_at >= @start::timestamptz and a.class = 'delivered' and s.kind <> 'worker');
