-- The last part of a pass: inserts the jobs, notifies, and returns the result. It reads:
--   fanned (seq, occurred_at, simple)   the events that were fanned out
--   queue (subscription_id, seq)        their jobs
--   wanted (lane)                       the lanes to wake
--   special_counts                      jobs, poisoned, alerts, examined (events), put_aside (conditions)
--
-- The commit does not wait for the disk. If a crash loses it, fanned_out_at and the jobs are lost together, and the pass is repeated.
queued as (
  insert into rowbell.jobs (subscription_id, event_seq) select q.subscription_id, q.seq from queue q
)
-- Rows: one. special: claimed events that have a special subscription; deferred: those of them that are left to the next pass.
select c.claim_ms,
       pg_current_snapshot() as snapshot,
       c.claimed,
       c.lowest,
       c.highest,
       d.events,
       d.jobs + a.jobs as jobs,
       coalesce(date_part('epoch', clock_timestamp() - d.oldest), 0) as oldest_age_s,
       a.poisoned,
       c.special,
       c.special - a.examined as deferred,
       a.put_aside,
       a.alerts,
       -- Receipts wait for these.
       case when d.events > 0 then rowbell.notify('rowbell_fanned', d.seqs) end as fanned,
       -- For dispatchers: lane, shard and lowest seq of the new jobs. PostgreSQL removes duplicates.
       (select count(rowbell.notify('rowbell_jobs', w.lane || ' ' || d.lowest)) from wanted w where d.events > 0) as notified,
       set_config('synchronous_commit', 'off', true) as commit_mode
  from (select coalesce(sum(m.claimed), 0) as claimed, coalesce(min(m.lowest), 0) as lowest, coalesce(max(m.highest), 0) as highest,
               coalesce(sum(m.claimed) filter (where not m.all_simple), 0) as special,
               date_part('epoch', coalesce(max(m.claimed_at), clock_timestamp()) - statement_timestamp()) * 1000 as claim_ms
          from matched m) c
 cross join (select count(*) as events, coalesce(sum(cardinality(k.simple)), 0) as jobs, min(k.seq) as lowest,
                    min(k.occurred_at) as oldest, string_agg(k.seq::text, ' ') as seqs
               from fanned k) d
 cross join special_counts a
