-- Cancels a backfill. $1 subscription, $2 table or NULL.
-- One row: whether one was under way. Locks: the subscription and its walks.
select rowbell.cancel_backfill($1, $2) > 0 as changed;
