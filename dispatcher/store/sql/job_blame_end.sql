-- Sets a job aside if it is to blame that its end cannot be written. job_finish then finds its lease gone.
-- Parameters:
--   @subscription_id
--   @seq
--   @token
--   @fate    these three are as in job_finish.sql
--   @class
--   @status
-- Rows: as in job_screen_claims.sql, if it is a culprit. Locks: its jobs row. Index: jobs_pkey.
select j.subscription_id, j.event_seq, s.state, s.new_state
  from rowbell.jobs j, rowbell.job_screen(j, @fate::text, false, @class::text, nullif(@status::smallint, '0')) s
 where j.subscription_id = @subscription_id::int and j.event_seq = @seq::bigint and j.lease_token = @token::bigint
   and s.state is not null;
