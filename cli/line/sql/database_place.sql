-- Returns a key that differs for every database, even for a copy or a standby. It needs no schema.
-- The part before the first slash tells servers apart.
-- One row: key, and the problem that two entries of --databases with one key have. Locks: none.
select format('%s/%s/%s', extract(epoch from pg_postmaster_start_time()), d.oid, d.datname) as key,
       'critical' as severity, 'listed twice' as problem, null as detail,
       'These URLs lead to the same database. Correct or remove a line of --databases.' as advice, null as remedy
  from pg_database d where d.datname = current_database();
