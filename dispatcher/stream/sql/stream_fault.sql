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
),
-- The `damaged` entry. If the log takes no entry at all, it fails too, so that nothing is poisoned.
-- Its position follows the rule of stream_append.sql. Scope * reaches every subscriber.
-- Redis messages cannot carry this entry, so gateways are always woken by NOTIFY and read it from the log.
mark as (
  insert into rowbell.stream_log as l (stream_id, position, prev, event_seq, scope, name, key, op)
  select @stream_id::int,
         greatest(n.position + 1, (extract(epoch from clock_timestamp()) * 1000000)::bigint)
           + case when (t.timeline, t.system_identifier)
                       is distinct from (rowbell.timeline(), c.system_identifier)
                  then 60000000 else 0 end,
         coalesce(n.position, 0), g.event_seq, '*', '', null, 'damaged'
    from gone g
    join rowbell.streams t on t.id = @stream_id::int
   cross join pg_control_system() c
    left join (select e.position from rowbell.stream_log e
                where e.stream_id = @stream_id::int order by e.position desc limit 1) n on true
  returning l.position
)
select f.attempts, f.attempts >= 5, f.subscription_id,
       (select rowbell.notify(:CHANNEL_STREAM, m.position::text)::text from mark m),
       (select rowbell.culprit_report(g.job, true, @sqlstate::text, @error::text)::text from gone g)
  from failed f;
