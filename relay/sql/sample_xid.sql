-- The second half of a sample: a new transaction id. Rows: one: xid. Locks: none.
select pg_current_xact_id() as xid
