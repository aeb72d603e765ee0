-- Why jobs are not sent, although they were retried or requeued.
-- Parameters:
--   @jobs  the seqs of each subscription: {"partner": [7, 8]}
-- Rows: one for each reason that outlasts a retry. Locks: none. Indexes: jobs_pkey, jobs_waiting_pkey.
select why.reason as wait, count(*) as jobs, max(why.until) as wait_until,
\ir wait_words.sql
       as detail
  from jsonb_each(@jobs::jsonb) as given (name, seqs)
 cross join lateral (select k.id from rowbell.subscriptions k where k.name = given.name limit 1) s
 cross join jsonb_array_elements_text(given.seqs) as seq
 cross join lateral rowbell.job_wait(s.id, seq::bigint) why
 where why.reason in ('paused', 'disabled', 'left', 'order', 'retry_after')
 group by why.reason
 order by why.reason;
