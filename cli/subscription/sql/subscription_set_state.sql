-- Pauses (its jobs are held) or resumes.
-- Parameters:
--   @name
--   @state  active or paused
-- One row: whether it was found. Locks: its rows.
select rowbell.set_subscription_state(@name, @state) as found;
