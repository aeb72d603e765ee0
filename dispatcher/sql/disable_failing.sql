-- Disables webhooks that have only failed for a given time.
-- Parameters:
--   @failing_ms  the time from the first failure to the last
-- Rows: 1: how many were disabled.
select rowbell.disable_failing(@failing_ms::bigint);
