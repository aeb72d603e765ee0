-- Sends an event to a subscription now.
-- Parameters:
--   @subscription
--   @event         its seq or UUID, as text
-- One row: the job's previous state, or NULL. Locks: the job.
select rowbell.retry_job(@subscription, case when @event ~ '^[0-9]+$' then @event::bigint
                                             else rowbell.event_seq(@event::uuid) end) as was;
