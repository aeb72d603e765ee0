-- Sets aside the jobs that would fail this round's claims, and limits the claims to jobs that were screened.
-- Parameters:
--   @subscription_ids  these five are as in job_claim.sql
--   @slots
--   @lowest
--   @highest
--   @readers
-- Rows: subscription_id, event_seq, SQLSTATE and new state of each culprit; see rowbell.jobs_screen_claims.
-- Locks: the culprits, SKIP LOCKED. Index: jobs_pkey, events_pkey.
select s.subscription_id, s.event_seq, s.state, s.new_state
  from rowbell.jobs_screen_claims(@subscription_ids::int[], @slots::int[], @lowest::bigint[], @highest::bigint[],
                                  @readers::int[]) s;
