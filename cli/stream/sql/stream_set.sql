-- Turns the stream on or off.
-- Parameters:
--   @enabled
-- One row: its state. Locks: see schema/housekeeping/stream_switch.sql.
select rowbell.set_stream(@enabled::boolean);
