-- Whether a kind has a subscription.
-- Parameters:
--   @kind
-- Rows: the kind, or none. Locks: none. Index: none; subscriptions is small and read whole.
select s.kind from rowbell.subscriptions s where s.kind = @kind::text limit 1;
