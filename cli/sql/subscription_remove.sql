-- Removes a subscription and its jobs.
-- Parameters:
--   @name
-- One row: whether it was found. Locks: its rows.
select rowbell.remove_subscription(@name) as removed;
