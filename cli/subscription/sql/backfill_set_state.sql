-- Pauses or resumes a backfill.
-- Parameters:
--   @subscription
--   @state         paused or active
-- One row: whether one is under way. Locks: its row of backfills.
select rowbell.set_backfill_state(@subscription, @state) as changed;
