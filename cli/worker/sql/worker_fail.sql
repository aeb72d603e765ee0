-- Ends an attempt as failed.
-- Parameters:
--   @token
--   @error
--   @delay_ms  until the next attempt (NULL: by the schedule)
--   @final
-- One row: the job's state. Locks: the job.
select rowbell.worker_fail(@token::uuid, @error, @delay_ms::bigint * interval '1 millisecond', @final::boolean);
