-- When jobs of ordered subscriptions have ended, this makes the next blocked job of each subject ready, if nothing
-- earlier of the subject is open. Runs after job_finish in the same transaction. A locked job is left to
-- rowbell.unblock_subjects.
-- Parameters: $1 int[] subscription, $2 text[] subject. Rows: 1: how many. Locks: jobs_waiting rows, SKIP LOCKED.
-- Index: jobs_waiting_blocked, jobs_waiting_subject, TID scan.
select count(*) from rowbell.jobs_make_ready(array(
  select h.at
    from (select distinct u.subscription_id, u.subject
            from unnest($1::int[], $2::text[]) u(subscription_id, subject)
           where exists (select from rowbell.jobs_waiting b   -- usually none is blocked
                          where b.subscription_id = any (array(select distinct unnest($1::int[]))) and b.blocked)) e
   cross join lateral (
     -- `between` instead of = leaves only jobs_waiting_subject with the right order (docs/decisions/0006-plans.md).
     select k.ctid as at, k.blocked
       from rowbell.jobs_waiting k
      where k.subscription_id = e.subscription_id and k.subject between e.subject and e.subject
        and k.state <> 'cancelled'
      order by k.subject, k.event_seq
      limit 1) h
   where h.blocked and (select true from rowbell.jobs_waiting l where l.ctid = h.at for update skip locked)));
