-- Sends an event to a subscription now.
-- Parameters:
--   @subscription
--   @event         its seq or UUID, as text
-- One row: the job's previous state, or NULL; @jobs of job_waits.sql. Locks: the job.
select rowbell.retry_job(@subscription, e.seq) as was, jsonb_build_object(@subscription, array[e.seq]) as jobs
  from (select case when @event ~ '^[0-9]+$' then @event::bigint else rowbell.event_seq(@event::uuid) end) as e (seq);
