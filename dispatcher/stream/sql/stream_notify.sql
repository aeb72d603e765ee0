-- Tells gateways of an append that could not notify, because its commit is slow or waited for a standby
-- (schema/base/notify.sql).
-- Parameters:
--   @channel
--   @position
-- Rows: 1. Locks: none. Index: none.
select set_config('synchronous_commit', 'off', true), rowbell.notify(@channel::text, @position::text);
