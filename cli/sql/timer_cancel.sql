-- Cancels a timer or removes a schedule.
-- Parameters:
--   @id
-- One row: true, or NULL if it came too late. Locks: the timer.
select nullif(rowbell.cancel_timer(@id::uuid), false) as cancelled;
