-- Ends the waits of subscriptions whose test has arrived.
-- Parameters:
--   @subscription_ids
-- Rows: an empty one. Locks: rows of jobs_waiting, subscription_state and subscriptions, SKIP LOCKED.
-- Index: their keys.
select rowbell.waits_end(@subscription_ids::int[]);
