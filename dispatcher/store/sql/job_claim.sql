-- Claims ready jobs of subscriptions whose shards the session owns, under a lease.
-- Parameters, arrays of equal length: $1 int[] subscriptions, $2 int[] the most for each, $3 bigint[] the lease of each in
-- milliseconds, $4 bigint[] and $5 bigint[] the lowest and highest seq to take; $6 bigint token (odd: nothing else is in flight);
-- $7 bigint the most bytes of events, as stored, $8 bigint milliseconds for which 429 with Retry-After uses no retry,
-- $9 jsonb the webhooks that take row values or the context, as {"id": "version"} (subscription_changes.sql).
-- Rows: subscription_id, event_seq, attempts (this one counted); the event's microseconds since 1970, type, subject, op, key and data
-- (all NULL if there is no such event); uncounted, lost, lost_alone; the size of data that is too large to be delivered, else NULL;
-- whether the first 429 is further back than $8; the rest of rowbell.values_to_send, whose data replaces op and data for the
-- webhooks in $9. If attempts is 0, this subscription's jobs from event_seq on did not fit.
-- A claim that finds an expired lease records the attempt that held it as lost.
-- Only the owner of the shard claims, so rows are not locked before they are updated: a lock of its own costs as much as the
-- update. Locks: the rows it claims. Index: jobs_pkey, TID scan, events_pkey, event_types_pkey.
\ir job_claim_ready.sql
\ir job_claim_found.sql
