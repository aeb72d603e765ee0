-- How long each statement that follows in this transaction may take.
-- Parameters:
--   @limit_ms
-- Rows: one. Locks: none.
select set_config('statement_timeout', @limit_ms::text, true)
