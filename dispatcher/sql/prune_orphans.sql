-- One step of deleting the jobs of removed subscriptions.
-- Parameters: none. Rows: 1: the number of deleted rows.
select rowbell.prune_orphans();
