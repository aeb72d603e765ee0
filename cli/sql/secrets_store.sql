-- Stores resealed secrets, unless they have changed since they were read.
-- Parameters:
--   @subscription_id
--   @digest           as secrets_list.sql has returned it
--   @after            the secrets by purpose
-- One row: whether they were stored. Locks: the subscription. Index: subscriptions_pkey.
select rowbell.secrets_swap(@subscription_id::int, @digest::text, @after::jsonb);
