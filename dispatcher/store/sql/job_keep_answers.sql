-- Keeps answers that may quote row values. It must follow the statements that log their attempts.
-- Parameters:
--   @subscription_ids  all parameters are arrays with an element for each answer
--   @seqs
--   @attempts
--   @answers
-- Rows: an empty one for each subscription. Locks: the earlier answers of these jobs, without waiting.
-- Indexes: attempts_event, answers_pkey.
select rowbell.answers_keep(a.subscription_id, array_agg(a.seq), array_agg(a.attempt), array_agg(a.answer))
  from unnest(@subscription_ids::int[], @seqs::bigint[], @attempts::smallint[], @answers::text[])
       as a (subscription_id, seq, attempt, answer)
 group by a.subscription_id;
