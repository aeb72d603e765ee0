-- Whether a kind has a subscription.
-- Parameters:
--   @kind
-- Rows: the kind, or none. Locks: none. Index: subscriptions_kind.
select n.kind
  from (select s.kind from rowbell.subscriptions s   -- the range and the order force the index
         where s.kind || '' >= @kind::text order by s.kind || '' limit 1) n
 where n.kind = @kind::text;
