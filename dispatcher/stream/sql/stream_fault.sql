-- Counts a failure of one job's append; the fifth poisons the job and appends a `damaged` entry, which resets every
-- subscriber of the stream (G5). Runs in the transaction that holds stream_lock.
-- Parameters:
--   @stream_id
--   @seq
--   @sqlstate
--   @error
-- Rows: 1 if the job exists: attempts, whether it is poisoned now, subscription. Locks: the jobs row. Index: jobs_pkey,
-- stream_log_pkey.
with failed as materialized (
  select k.subscription_id, k.event_seq, k.attempts + 1 as attempts
    from rowbell.jobs k
   where k.subscription_id = (select t.subscription_id from rowbell.streams t where t.id = @stream_id::int)
     and k.event_seq = @seq::bigint
     for update
),
counted as (
  update rowbell.jobs j
     set attempts = f.attempts
    from failed f
   where j.subscription_id = (select subscription_id from failed) and j.event_seq = @seq::bigint and f.attempts < 5
),
gone as (
  delete from rowbell.jobs j
   using failed f
   where j.subscription_id = (select subscription_id from failed) and j.event_seq = @seq::bigint and f.attempts >= 5
  returning j.subscription_id, j.event_seq, f.attempts,
            jsonb_populate_record(j, jsonb_build_object('attempts', f.attempts)) as job
),
poisoned as (
  insert into rowbell.jobs_waiting as w (subscription_id, event_seq, state, attempts, last_class)
  select g.subscription_id, g.event_seq, 'poisoned', g.attempts, 'rejected' from gone g
  on conflict (subscription_id, event_seq) do update set state = 'poisoned', run_at = null
)
select f.attempts, f.attempts >= 5, f.subscription_id,
       -- If the log takes no entry at all, this fails too, so that nothing is poisoned.
       (select rowbell.stream_append_one(@stream_id::int, g.event_seq)::text from gone g),
       (select rowbell.culprit_report(g.job, true, @sqlstate::text, @error::text)::text from gone g)
  from failed f;
