-- Stores a row of tenant_subscriptions.sql in the target, or rehearses that.
-- Parameters:
--   @move       NULL in the rehearsal of a new move
--   @original
--   @secrets    sealed for the target
--   @facts
--   @rehearsal
-- One row: action, note. Locks: the scope's arrival, the subscription.
select * from rowbell.subscription_receive(@move::uuid, @original::rowbell.subscriptions, @secrets::jsonb,
                                           @facts::jsonb, @rehearsal::boolean);
