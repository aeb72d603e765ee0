-- The body of a stored event, or of a type's example.
-- Parameters:
--   @subscription  each of the four may be NULL
--   @type
--   @seq
--   @template      instead of the subscription's own format
-- One row: body. Locks: none. Index: subscriptions_name_key, events_pkey.
select rowbell.preview_body(@subscription, @type, @seq::bigint, @template) as body;
