-- When jobs of ordered subscriptions have ended, this makes the next blocked job of each subject ready. Runs after
-- job_finish in the same transaction. A locked job is left to rowbell.unblock_subjects.
-- Parameters:
--   @subscription_ids
--   @subjects
-- Rows: 1: how many. Locks: jobs_waiting rows, SKIP LOCKED. Index: jobs_waiting_blocked, jobs_waiting_subject, TID
-- scan.
select coalesce(sum(rowbell.jobs_unblock(e.subscription_id, e.subjects)), 0)
  from (select u.subscription_id, array_agg(u.subject) as subjects
          from unnest(@subscription_ids::int[], @subjects::text[]) u(subscription_id, subject)
         where exists (select from rowbell.jobs_waiting b   -- usually none is blocked
                        where b.subscription_id = any (array(select distinct unnest(@subscription_ids::int[])))
                          and b.blocked)
         group by u.subscription_id) e;
