-- Limits the time of the next statement of this transaction.
-- Parameters:
--   @limit_ms
-- Rows: 1. Locks: none.
select set_config('statement_timeout', @limit_ms::text, true);
