-- Sets aside the jobs that would fail this round's ends, returns or renewals. Those then find their lease gone.
-- Parameters:
--   @subscription_ids  all parameters are arrays with an element for each job
--   @seqs
--   @tokens
--   @steps             the fate of an end, else running (schema/jobs/culprits.sql)
--   @classes
--   @statuses
-- Rows: subscription_id, event_seq, SQLSTATE and new state of each culprit. Locks: jobs rows. Index: jobs_pkey.
select e.subscription_id, e.event_seq, s.state, s.new_state
  from unnest(@subscription_ids::int[], @seqs::bigint[], @tokens::bigint[], @steps::text[], @classes::text[],
              @statuses::smallint[]) e(subscription_id, event_seq, lease_token, step, class, status)
 cross join lateral (
   select k as job from rowbell.jobs k
    where k.subscription_id = e.subscription_id and k.event_seq = e.event_seq and k.lease_token = e.lease_token
    limit 1) j
 cross join lateral rowbell.job_screen(j.job, e.step, false, e.class, e.status) s
 where s.state is not null;
