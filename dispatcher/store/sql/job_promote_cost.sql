-- The same as job_cost.sql, for job_promote.sql. That queue is ordered by due time, in milliseconds since 1970.
-- The newest one is the last that is over.
select pg_stat_get_xact_tuples_returned(to_regclass('rowbell.jobs_waiting_due')), floor(extract(epoch from now()) * 1000)::bigint - 1;
