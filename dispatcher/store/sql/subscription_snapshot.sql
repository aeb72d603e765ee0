-- Runs before subscriptions are read, so the reader gets every change that this snapshot shows.
-- Parameters: none. Rows: 1: the snapshot. Locks: none. Index: none.
select pg_current_snapshot();
