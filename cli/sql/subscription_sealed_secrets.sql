-- The sealed signing secrets of a webhook. It needs an operator's rights.
-- Parameters:
--   @name
-- Rows: the sealed form. Locks: none.
-- Index: subscriptions_name_key.
select s.form from rowbell.subscription_sealed_secrets(@name) as s where s.form is not null;
