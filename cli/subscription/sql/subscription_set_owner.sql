-- Gives a subscription to another role.
-- Parameters:
--   @name
--   @role
-- One row: whether it was found. Locks: its row.
select rowbell.set_subscription_owner(@name, @role::name) as found;
