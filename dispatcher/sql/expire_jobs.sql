-- One step of cancelling the jobs that have waited for longer than their subscription's expire_after.
-- Parameters:
--   @after_id  where the last step ended; 0 at first
-- Rows: 1: the number of expired jobs, the id to continue after (NULL: at the end). Locks: jobs, SKIP LOCKED.
-- Indexes: jobs_pkey, jobs_waiting_pkey.
select x.expired, x.last_id from rowbell.expire_jobs(@after_id::int) x;
