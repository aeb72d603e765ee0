-- Pauses or resumes a backfill. $1 subscription, $2 paused or active.
-- One row: whether one is under way. Locks: its row of backfills.
select rowbell.set_backfill_state($1, $2) as changed;
