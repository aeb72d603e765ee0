-- The body for a row of preview_object.sql. A transaction that has read the application's tables can make no ticket,
-- so this runs in another.
-- Parameters:
--   @subscription  or NULL
--   @type
--   @template      instead of the subscription's own format, or NULL
--   @scope
--   @data
-- One row: body. Locks: none. Index: subscriptions_name_key.
select rowbell.preview_object_body(@subscription, @type, @template, @scope, @data::jsonb) as body;
