-- Finds the first condition that is slow for an event. It runs after time_limit.sql, in the same transaction.
-- Parameters:
--   @seq
--   @after_subscription_id
--   @slow_keys              conditions that are known as slow
-- Rows: none, or one: subscription, key of its condition, slow (see rowbell.condition_examine). Locks: none. Index:
-- events_pkey, routes_match, subscriptions_pkey.
select x.subscription, x.condition_key, x.slow
  from rowbell.condition_examine(@seq::bigint, @after_subscription_id::int, @slow_keys::text[]) x
