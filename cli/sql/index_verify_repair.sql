-- Queues the repair of documents. $1 subscription, $2 table, $3 text[] keys (NULL: all).
-- Rows: 1. Locks: the rows it inserts.
select rowbell.repair_index($1, $2, $3::text[]);
