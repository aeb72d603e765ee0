-- One step of raising the order marks of subscriptions.
-- Parameters: $1 int the subscription to begin after.
-- Rows: 1: 0 (nothing to log), the last subscription read (NULL: at the end).
-- Locks: subscription_state rows, SKIP LOCKED.
select 0, rowbell.raise_order_marks($1::int);
