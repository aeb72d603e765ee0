-- One step of holding the retries of inactive subscriptions.
-- A retry that this scan misses is held by job_promote when it is due.
-- Parameters: as in job_hold.sql
-- Here @most_jobs limits the rows that are examined. Rows: as in job_hold.sql. Locks: jobs_waiting rows, SKIP LOCKED.
-- Index: jobs_waiting_pkey (no other index can serve the row comparison), TID scan.
with found as materialized (
  select s.id, s.most, l.*
    from unnest(@subscription_ids::int[], @most_jobs::int[], @after_seqs::bigint[]) s(id, most, after_seq)
   cross join lateral (
     select k.ctid as at, k.event_seq, k.state
       from rowbell.jobs_waiting k
      where (k.subscription_id, k.event_seq) > (s.id, s.after_seq) and k.subscription_id <= s.id
        and (select x.state <> 'active' from rowbell.subscriptions x where x.id = s.id)
      order by k.subscription_id, k.event_seq
      limit s.most) l
),
-- `|| ''` hides the state from the partial indexes, so that the TID scan is used.
held as (
  update rowbell.jobs_waiting w
     set state = 'held', run_at = null
   where w.ctid = any(array(
           select k.ctid from rowbell.jobs_waiting k
            where k.ctid = any(array(select f.at from found f where f.state = 'waiting'))
              and k.state || '' = 'waiting' for update skip locked))
)
select f.id, f.most, max(f.event_seq) from found f group by f.id, f.most having count(*) = f.most;
