-- Measures job_promote.sql, as job_cost.sql measures a claim. Its queue is ordered by due time.
-- Rows: 1: a running count of the index entries that were read, and the last millisecond since 1970 that has ended.
select pg_stat_get_xact_tuples_returned(to_regclass('rowbell.jobs_waiting_due')),
       floor(extract(epoch from now()) * 1000)::bigint - 1;
