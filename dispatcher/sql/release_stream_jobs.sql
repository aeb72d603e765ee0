-- Releases held jobs of active streams (G5). A relay whose snapshot is older than a resume holds jobs that the resume cannot see.
-- Parameters: none. Rows: 1: how many were released. Locks: jobs_waiting rows, SKIP LOCKED. Index: jobs_waiting_pkey, TID scan.
with moved as (
  delete from rowbell.jobs_waiting w
   where w.ctid = any(array(
           select l.at
             from rowbell.streams t
            cross join lateral (
              select k.ctid as at from rowbell.jobs_waiting k
               where k.subscription_id = t.subscription_id and k.state || '' = 'held'
                 and (select s.state = 'active' from rowbell.subscriptions s where s.id = t.subscription_id)
               order by k.event_seq limit 1000 for update skip locked) l))
  returning w.subscription_id, w.event_seq, w.attempts
),
ready as (
  insert into rowbell.jobs (subscription_id, event_seq, attempts) select * from moved on conflict do nothing
)
select count(*) from moved;
