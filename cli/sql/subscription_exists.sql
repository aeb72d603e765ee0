-- Looks for a subscription.
-- Parameters:
--   @name
-- One row: whether it exists. Locks: none. Index: subscriptions_name_key.
select exists (select from rowbell.subscriptions s where s.name = @name);
