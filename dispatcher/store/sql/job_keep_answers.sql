-- Keeps answers that may quote row values. It must follow the statements that log their attempts.
-- Parameters:
--   @subscription_ids  all parameters are arrays with an element for each answer
--   @seqs
--   @attempts
--   @answers
-- Rows: an empty one. Locks: the answers that a job has too many, without waiting, and their shared texts.
-- Indexes: attempts_event, answers_pkey.
select rowbell.answers_keep_all(@subscription_ids::int[], @seqs::bigint[], @attempts::smallint[], @answers::text[]);
