-- Claims ready jobs of subscriptions whose shards the session owns, under a lease.
-- Parameters: as in job_claim_simple.sql
--   @throttle_ms  for this long, 429 with Retry-After uses no retry
-- Rows, one for each job:
--   subscription_id, event_seq
--   attempts                                   including this one
--   occurred_us, type, subject, op, key, data  of the event; all NULL if there is no such event
--   scope                                      the first column of the event's scope
--   too_large                                  the size of data that cannot be delivered, else NULL
--   is_body, traceparent, denied               for @readers, from rowbell.values_of_claim; it replaces op and data
--   uncounted, lost, lost_alone                as in rowbell.jobs
--   throttled_long                             the first 429 is further back than @throttle_ms
--   requested                                  this attempt or an earlier one is manual
-- If attempts is 0, this subscription's jobs from event_seq on did not fit.
-- A claim that finds an expired lease records the attempt that held it as lost.
-- Only the owner of the shard claims, so rows are not locked before they are updated: a lock of its own
-- costs as much as the update.
-- Locks: the rows it claims. Index: jobs_pkey, TID scan, events_pkey, event_types_pkey.
\ir job_claim_ready.sql
\ir job_claim_found.sql
