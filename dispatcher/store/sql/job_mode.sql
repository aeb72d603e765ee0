-- The first statement of every batch on the job tables. Its settings last for the transaction.
-- synchronous_commit is off: a crash of the database may undo these writes. That causes a duplicate, never a loss.
-- The other settings keep plans stable. A plan made for an empty table may scan and sort it (80 ms a claim
-- with 300,000 rows), and planning every time costs a tenth of the throughput. So plans are generic, and
-- always use an index where there is one.
-- Parameters: none. Rows: 1; the last column is the database's time, in microseconds since 1970.
-- Locks: none. Index: none.
select set_config('synchronous_commit', 'off', true), set_config('plan_cache_mode', 'force_generic_plan', true),
       set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true),
       (extract(epoch from clock_timestamp()) * 1000000)::bigint;
