-- Cancels a job.
-- Parameters:
--   @subscription
--   @event         its seq or UUID, as text
-- One row: whether it was found. Locks: the job.
select rowbell.cancel_job(@subscription, case when @event ~ '^[0-9]+$' then @event::bigint
                                              else rowbell.event_seq(@event::uuid) end) as cancelled;
