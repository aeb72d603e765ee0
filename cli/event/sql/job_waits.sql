-- Why jobs are not sent, although they were retried or requeued.
-- Parameters:
--   @jobs     the seqs of each subscription: {"partner": [7, 8]}
--   @dry_run  then a job that is not open, such as a poisoned one, has the wait that it would get
-- Rows: one for each reason that outlasts a retry. Locks: none. Indexes: jobs_pkey, jobs_waiting_pkey.
select why.reason as wait, count(*) as jobs, max(why.until) as wait_until, min(
\ir wait_words.sql
       ) as detail
  from jsonb_each(@jobs::jsonb) as given (name, seqs)
 cross join lateral (select k.id, k.kind, k.state from rowbell.subscriptions k where k.name = given.name limit 1) s
  left join lateral (select k.not_before from rowbell.subscription_state k
                      where k.subscription_id = s.id and k.not_before > now() and s.state = 'active' limit 1) h on true
 cross join jsonb_array_elements_text(given.seqs) as seq
  left join lateral rowbell.job_wait(s.id, seq::bigint) present on true
 cross join lateral (
   select coalesce(present.reason, case when not @dry_run::boolean then null when s.state <> 'active' then s.state
                                        when h.not_before is not null then 'retry_after' end),
          case when present.reason is null then h.not_before else present.until end) as why (reason, until)
 where why.reason in ('paused', 'disabled', 'left', 'order', 'retry_after')
 group by why.reason
 order by why.reason;
