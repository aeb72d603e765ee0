-- Whether a kind has a subscription.
-- Parameters:
--   @kind
-- Rows: the kind, or none. Locks: none. Index: subscriptions_kind.
select s.kind from rowbell.subscriptions s where s.kind = @kind::text order by s.kind, s.state limit 1;
