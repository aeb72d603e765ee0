-- Tells live pages of the changes that a failure keeps from the stream (G5).
-- Parameters: none. Rows: 1: how many changes it has handled.
-- Locks: rows of stranded_changes; the tables of object types, as a reader; to append, advisory LOCK_STREAM_APPEND.
-- Index: stranded_changes_next, TID scan.
select rowbell.stream_rescue();
