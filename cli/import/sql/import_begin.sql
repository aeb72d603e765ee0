-- What a batch of an import needs before its lines are sent.
-- Parameters:
--   @count  of its lines
-- A row for each line: the seal_id that this transaction would give it, the OID of import_hold, the login.
-- Locks: none.
select rowbell.seal_id_new(place::text), 'rowbell.import_hold'::regproc::oid, current_user
  from generate_series(1, @count::int) as place order by place;
