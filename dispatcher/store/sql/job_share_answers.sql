-- Stores an answer once that several attempts have in common. It must follow the statements that log these attempts.
-- Parameters: as in job_keep_answers.sql
-- Rows: an empty one. Locks: none. Index: attempts_event.
select rowbell.answers_share(@subscription_ids::int[], @seqs::bigint[], @attempts::smallint[], @answers::text[]);
