-- One step of raising the order marks of subscriptions.
-- Parameters:
--   @after_subscription_id
-- Rows: 1: 0 (nothing to log), the last subscription read (NULL: at the end). Locks: subscription_state rows, SKIP
-- LOCKED.
select 0, rowbell.raise_order_marks(@after_subscription_id::int);
