-- The attempts and deliveries since the last call (outcomes.h).
-- Parameters:
--   @memory  the second column of the last call, or NULL. The first call begins about where the last housekeeper ended.
-- Rows: 0 and the next @memory; then in each further row a metric, its two labels, an amount and a delay.
-- Locks: none. Reads the attempts of that time, those that autovacuum has not summarized in attempts_time yet, about
-- 2,000 events of each lane, and the first jobs of each subscription that has some.
select 0, o.*
  from rowbell.outcomes_since(coalesce(@memory::jsonb, (
    select jsonb_build_object('until', coalesce(a.backend_start, now()) - interval '10 s')
      from pg_stat_get_activity(pg_backend_pid()) a))) o;
