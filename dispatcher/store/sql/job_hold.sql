-- One step of moving the ready jobs of inactive subscriptions to jobs_waiting, as held.
-- Parameters:
--   @subscription_ids
--   @most_jobs         for each subscription
--   @after_seqs
-- Rows: one for each subscription whose step was full: id, jobs, last seq. Locks: jobs rows, SKIP LOCKED. Index:
-- jobs_pkey, TID scan.
with found as materialized (
  select s.id, s.most, l.at, l.event_seq
    from unnest(@subscription_ids::int[], @most_jobs::int[], @after_seqs::bigint[]) s(id, most, after_seq)
   cross join lateral (
     select k.ctid as at, k.event_seq
       from rowbell.jobs k
      where k.subscription_id = s.id and k.event_seq > s.after_seq
        and (k.lease_until is null or k.lease_until < now())
        and (select x.state <> 'active' from rowbell.subscriptions x where x.id = s.id)
      order by k.event_seq
      limit s.most
        for update of k skip locked) l
)
select f.id, f.most, max(f.event_seq) from found f
 where (select count(*) from rowbell.jobs_set_aside(array(select k.at from found k), 'held')) > 0
 group by f.id, f.most having count(*) = f.most;
