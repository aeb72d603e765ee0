-- One step of `replay`. $1 subscription, $2 since, $3 until or NULL, $4 the last seq of the step before (0: none),
-- $5 dry run, $6 again, $7 text[] type patterns or NULL, $8 jobs per second or NULL, $9 when the first step began or
-- NULL, $10 jobs queued so far.
-- One row: queued, last_seq (NULL: the end), $9 for the next step. Events after that time are left out, because they
-- are being delivered anyway. Locks: the events that get a job. Index: events_pkey.
select r.queued, r.last_seq, began_at
  from coalesce($9::timestamptz, now()) as began_at,
       rowbell.replay($1, $2::timestamptz, least($3::timestamptz, began_at), $4::bigint,
                      dry_run => $5::boolean, again => $6::boolean, types => $7::text[], rate => $8::float8,
                      start_at => began_at + $10::bigint / $8::float8 * interval '1 second') as r;
