-- Gives waiting events their positions in the stream. Runs in the transaction that holds stream_lock, with
-- synchronous_commit on.
-- Parameters:
--   @stream_id
--   @lowest       the range of seqs to take, which may be one job
--   @highest
--   @faulty_seqs  to skip, because their append had a data fault
--   @channel      to NOTIFY, or NULL
-- Rows, in order: position, prev, scope, name, key, op, seq, and whether the NOTIFY is left to stream_notify.sql.
-- Locks: jobs rows, SKIP LOCKED; the streams row after a failover.
-- Index: jobs_pkey, TID scan, events_pkey, stream_log_pkey.
with stream as materialized (
  select t.subscription_id,
         (t.timeline, t.system_identifier) <> (rowbell.timeline(), rowbell.cluster_id()) as moved,
         coalesce((select g.position from rowbell.stream_log g
                    where g.stream_id = @stream_id::int order by g.position desc limit 1), 0) as newest,
         (date_part('epoch', clock_timestamp()) * 1000000)::bigint as now_us
    from rowbell.streams t
   where t.id = @stream_id::int and t.state = 'on'
     and (select s.state = 'active' from rowbell.subscriptions s where s.id = t.subscription_id)
),
taken as (
  delete from rowbell.jobs j
   where j.ctid = any(array(
           select k.ctid
             from rowbell.jobs k
            where k.subscription_id = (select s.subscription_id from stream s)
              and k.event_seq between @lowest::bigint and @highest::bigint
              and k.event_seq <> all(@faulty_seqs::bigint[])
            order by k.event_seq
            limit 500
              for update skip locked))
  returning j.event_seq
),
added as (
  insert into rowbell.stream_log as g (stream_id, position, prev, event_seq, scope, name, key, op)
  select @stream_id::int, p.first + e.n - 1, case when e.n = 1 then p.newest else p.first + e.n - 2 end,
         e.event_seq, e.scope, e.name, e.key, e.op
    from (select row_number() over (order by k.event_seq) as n, k.event_seq, a.*
            from taken k
           cross join lateral (
             select v.scope,
                    rowbell.event_table((select t.type from rowbell.event_types t where t.id = v.type_id), v.op)
                      as name,
                    v.key, v.op
               from rowbell.events v
              where v.seq = k.event_seq and v.op is not null
              limit 1) a) e
   -- After a failover the first position jumps by a minute, so that clocks that differ cannot issue a lost
   -- id again (G6).
   cross join (select s.newest,
                      greatest(s.newest + 1, s.now_us) + case when s.moved then 60000000 else 0 end as first
                 from stream s) p
  returning g.position, g.prev, g.scope, g.name, g.key, g.op, g.event_seq
)
select a.position, a.prev, a.scope, a.name, a.key, a.op, a.event_seq,
       (select rowbell.commit_awaits_standby()),
       -- Only if there is an entry: an empty append must leave the jump to the next append.
       (select rowbell.stream_note_server(@stream_id::int) from stream s where s.moved),
       case when @channel::text is not null and a.position = (select max(b.position) from added b)
            then rowbell.notify(@channel::text, a.position::text)::text end
  from added a
 order by a.position;
