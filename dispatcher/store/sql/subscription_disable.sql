-- Disables subscriptions whose receiver asked for that, and announces each.
-- A row that another transaction has locked is skipped until the receiver asks again, so other deliveries
-- never wait for it.
-- Parameters:
--   @subscription_ids
-- Rows: name of each that was active. Locks: subscriptions rows, SKIP LOCKED. Index: subscriptions_pkey.
select name from rowbell.disable_on_request(@subscription_ids::int[]) as name;
