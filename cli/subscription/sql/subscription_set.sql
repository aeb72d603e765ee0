-- Changes a subscription.
-- Parameters:
--   @name
--   @changes
-- One row: whether it was found. Locks: its row.
select rowbell.subscription_set_as(null, @name, @changes::jsonb) as found;
