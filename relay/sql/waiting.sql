-- Checks whether any event waits. It replaces a pass that will probably find none, at a fifth of the cost.
-- Parameters:
--   @window  see window.sql
-- Rows: one: claim_ms, snapshot, waiting (0 or 1). Locks: none. Index: events_claim.
select date_part('epoch', clock_timestamp() - statement_timestamp()) * 1000 as claim_ms,
       pg_current_snapshot() as snapshot,
       count(*) as waiting
  from (select from rowbell.events e
\ir window.sql
         order by e.seq limit 1) first
