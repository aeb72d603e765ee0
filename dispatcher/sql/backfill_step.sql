-- One step of one backfill.
-- Parameters: none. Rows: 1: the number of new jobs, and the milliseconds until the next step (NULL: none is running).
-- Locks: its rows of backfills and index_walks; the table, as a reader. Index: the key of the table.
select s.queued, s.wait_ms from rowbell.backfill_step() s;
