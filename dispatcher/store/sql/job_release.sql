-- Held jobs of subscriptions that are active again become ready, lowest first.
-- Parameters:
--   @subscription_ids
--   @most_jobs         for each subscription
--   @after_seqs
-- Rows: subscription_id, how many were moved, the last seq. Locks: jobs_waiting rows, SKIP LOCKED. Index:
-- jobs_waiting_held, TID scan.
select s.id, r.released, r.last_seq
  from unnest(@subscription_ids::int[], @most_jobs::int[], @after_seqs::bigint[]) s(id, most, after_seq),
       rowbell.release_held(s.id, s.after_seq, s.most) r
 where r.released > 0;
