-- One step of deleting the entries of events_set_aside whose event is gone or fanned out.
-- Parameters:
--   @after_seq
-- Rows: 1: the number of deleted rows, the last seq read (NULL: at the end).
select p.pruned, p.last_seq from rowbell.prune_set_aside(@after_seq::bigint) p;
