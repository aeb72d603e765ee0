-- Fires a timer now.
-- Parameters:
--   @id
-- One row: the id of the event, or NULL if the timer is gone. Locks: the timer.
select rowbell.run_timer(@id::uuid) as event;
