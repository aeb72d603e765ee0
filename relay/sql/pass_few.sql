-- The short pass: claims like pass.sql, and fans out the events one by one (schema/jobs/fan_out_few.sql). It defers
-- the first unusual event, and those behind it, to the other passes.
-- Parameters:
--   @window  see window.sql
-- Rows: one, with the columns of enqueue.sql up to `folded`, and then commit_ms: how long before this transaction the
-- newest event was captured. Covered events count as `locked`, but not as claimed.
-- Locks: the claimed events, FOR UPDATE SKIP LOCKED. Index: events_claim.
select c.claim_ms, pg_current_snapshot() as snapshot, p.uncovered as claimed,
       c.seqs[1] as lowest, c.seqs[cardinality(c.seqs)] as highest, p.events, p.jobs,
       date_part('epoch', clock_timestamp() - p.oldest) as oldest_age_s,
       0 as poisoned, false as own_poisoned, false as special, 0 as put_aside,
       case when p.events > 0 then rowbell.timeline() end as timeline,
       case when p.events > 0 then rowbell.wal_end() end as lsn,
       false as folded,
       date_part('epoch', now() - p.newest) * 1000 as commit_ms, cardinality(c.seqs) as locked
  from (select date_part('epoch', clock_timestamp() - statement_timestamp()) * 1000 as claim_ms,
               array_agg(l.seq) as seqs, array_agg(l.row_id) filter (where l.is_net) as flagged,
               set_config('synchronous_commit', 'off', true) as commit_mode   -- see enqueue.sql
          from (
\ir claim.sql
               ) l) c
 cross join rowbell.pass_few(c.flagged, c.seqs) p
