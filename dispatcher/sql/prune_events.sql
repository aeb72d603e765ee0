-- One step of deleting expired events. It also renews the forecast of the table's size.
-- Parameters: $1 bigint retention in milliseconds, $2 bigint the seq to begin after.
-- Rows: 1: the number of deleted rows, the last seq read (NULL: at the end).
-- Locks and indexes: see schema/housekeeping/prune.sql.
select p.pruned, p.last_seq
  from rowbell.prune_events($1::bigint, $2::bigint) p,
       rowbell.sample_growth('events', $1::bigint);
