-- Compares rows with their documents. $1 to $4 as in index_verify_keys.sql, $5 text[] keys, $6 the engine's documents,
-- $7 the newest seq when the step began.
-- Rows, one for each difference: key, kind, problem, whether work is pending.
-- Locks: the table, against DDL. Index: the key of the table, search_pkey, events_claim, jobs_pkey.
select c.key, c.difference, c.problem, c.pending
  from rowbell.verify_compare($1, $2, $3::text[], $4, $5::text[], $6, $7::bigint) as c;
