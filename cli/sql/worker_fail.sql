-- Ends an attempt as failed.
-- $1 token, $2 error, $3 milliseconds until the next attempt (NULL: by the schedule), $4 final.
-- One row: the job's state. Locks: the job.
select rowbell.worker_fail($1::uuid, $2, $3::bigint * interval '1 millisecond', $4::boolean);
