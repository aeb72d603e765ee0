-- Ends the waits of subscriptions whose test has arrived, and those that an attempt from before a repair has just
-- caused, as by a late answer of the former URL. Other customers share the round, so it looks at few jobs.
-- Parameters:
--   @subscription_ids  of each such test, and of each attempt that has failed
--   @age_ms            of the attempt; -1 for a test
-- Rows: an empty one. Locks: rows of jobs_waiting, subscription_state and subscriptions, SKIP LOCKED.
-- Index: their keys.
select rowbell.waits_end(array_agg(e.id) filter (where e.age_ms < 0), 1000),
       rowbell.waits_end(array_agg(e.id) filter (
         where statement_timestamp() - e.age_ms * interval '1 millisecond'
               < (select h.repaired_at from rowbell.subscription_state h where h.subscription_id = e.id)),
         1000, is_late => true)
  from unnest(@subscription_ids::int[], @age_ms::bigint[]) as e (id, age_ms);
