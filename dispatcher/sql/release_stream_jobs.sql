-- Releases held jobs of active streams (G5).
-- A relay whose snapshot is older than a resume holds jobs that the resume cannot see.
-- Parameters: none. Rows: 1: how many were released.
-- Locks: jobs_waiting rows, SKIP LOCKED. Index: jobs_waiting_held, TID scan.
select coalesce(sum(r.released), 0)::bigint from rowbell.streams t, rowbell.release_held(t.subscription_id, 0, 1000) r;
