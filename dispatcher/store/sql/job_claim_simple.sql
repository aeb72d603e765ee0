-- The usual claim: it takes only first attempts of small events.
-- An event is small if it fits into an equal share of the bytes among the jobs that were found.
-- Such jobs need no join in the UPDATE, no sorting and no history.
-- The others are returned with 0 attempts and left to job_claim.
-- Parameters:
--   @subscription_ids  the next five arrays have an element for each
--   @slots             the most jobs to take
--   @lease_ms
--   @lowest            the range of seqs to take
--   @highest
--   @versions          of the caller's copies of the subscriptions
--   @token             odd if nothing else is in flight
--   @most_bytes        of the events, as stored
--   @readers           the subscriptions that take row values or the context
--   @traces            the dispatcher exports spans
-- Rows: those of job_claim, up to the column trace. Locks and indexes: as in job_claim.
\ir job_claim_ready.sql
\ir job_claim_small.sql
