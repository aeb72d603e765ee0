-- Held jobs of subscriptions that are active again become ready, lowest first.
-- Parameters: $1 int[] subscriptions, $2 int[] the most of each, $3 bigint[] the seq to continue after.
-- Rows: subscription_id, how many were moved, the last seq.
-- Locks: jobs_waiting rows, SKIP LOCKED. Index: jobs_waiting_held, TID scan.
select s.id, r.released, r.last_seq
  from unnest($1::int[], $2::int[], $3::bigint[]) s(id, most, after_seq),
       rowbell.release_held(s.id, s.after_seq, s.most) r
 where r.released > 0;
