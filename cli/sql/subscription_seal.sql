-- The identity that a subscription's sealed secrets are bound to.
-- Parameters:
--   @name
-- One row or none: seal_id, kind. Locks: none.
-- Index: subscriptions_name_key.
select p.seal_id, p.kind from rowbell.seal_place(@name) as p;
