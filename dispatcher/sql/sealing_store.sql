-- Stores sealed secrets, except for endpoints that have changed or are locked.
-- Parameters:
--   @swaps  a JSON array of {id, digest, after}
-- Rows: the id of each endpoint that was stored. Locks: those subscriptions. Index: subscriptions_pkey.
select s.id from jsonb_to_recordset(@swaps::jsonb) as s (id int, digest text, after jsonb)
 where rowbell.sealing_store(s.id, s.digest, s.after);
