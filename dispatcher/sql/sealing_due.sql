-- The next 100 endpoints of customers that have a plain secret.
-- Parameters:
--   @after_id
-- Rows: id, seal_id, secrets by purpose (JSON), their digest. Locks: none. Index: subscriptions_awaiting_sealing.
select d.id, d.seal_id, d.secrets, d.digest from rowbell.sealing_due(@after_id::int, 100) d;
