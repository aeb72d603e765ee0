-- One step of repairing events_set_aside, which relays older than schema version 6 do not update.
-- Parameters:
--   @after_seq
-- Rows: 1: how many were listed, the last seq read (NULL: at the end). Locks: those entries. Index: events_pkey,
-- events_claim, events_set_aside_due.
select l.listed, l.last_seq from rowbell.list_set_aside(@after_seq::bigint) l;
