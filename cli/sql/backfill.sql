-- Starts a backfill. $1 subscription, $2 table or NULL, $3 rate or NULL. One row: the number of tables.
-- Locks: the subscription, and the rows it inserts.
select rowbell.backfill($1, $2, $3::float8) as tables;
