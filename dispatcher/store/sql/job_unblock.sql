-- When jobs of ordered subscriptions have ended, this makes the next blocked jobs of their subjects ready: one for each
-- time that a subject is named, where rowbell.jobs_unblock takes only the first. Runs after job_finish in the same
-- transaction. A locked job is left to rowbell.unblock_subjects.
-- Parameters:
--   @subscription_ids
--   @subjects
-- Rows: 1: how many. Locks: jobs_waiting rows, SKIP LOCKED. Index: jobs_waiting_blocked, jobs_waiting_subject, TID
-- scan.
select count(*) from rowbell.jobs_make_ready(array(
  select n.at
    from (select u.subscription_id, u.subject, count(*) as jobs
            from unnest(@subscription_ids::int[], @subjects::text[]) u(subscription_id, subject)
           where exists (select from rowbell.jobs_waiting b   -- usually none is blocked
                          where b.subscription_id = any (array(select distinct unnest(@subscription_ids::int[])))
                            and b.blocked)
           group by u.subscription_id, u.subject) e
   cross join lateral (
     select w.ctid as at, w.blocked from rowbell.jobs_waiting w
      where w.subscription_id = e.subscription_id and w.subject between e.subject and e.subject
        and w.state <> 'cancelled'
      order by w.subject, w.event_seq limit e.jobs for update skip locked) n
   where n.blocked));
