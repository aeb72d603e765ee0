-- Notes that batches have failed whose jobs are given back. They leave no attempt, but the next owner of the shard
-- must know of the request to keep the rate, and of the pause that the endpoint asked for.
-- Parameters:
--   @subscription_ids  all parameters are arrays with an element for each batch
--   @seqs              of its first job
--   @pause_ms          as in job_finish.sql
--   @url_keys          of each request. The answer of a former URL changes no health
-- Rows: subscription_id and event_seq of each. Locks: subscription_state rows, SKIP LOCKED.
-- Index: subscription_state_pkey, subscriptions_pkey.
with done as (
  select * from unnest(@subscription_ids::int[], @seqs::bigint[], @pause_ms::bigint[], @url_keys::bigint[])
                as b (subscription_id, event_seq, pause_ms, url_key)
),
outcomes as materialized (
  select d.subscription_id, now() + nullif(max(d.pause_ms), 0) * interval '1 millisecond' as not_before,
         null::timestamptz as refused_since, null::timestamptz as last_success_at, now() as last_failure_at,
         'a batch has failed, and its events were queued again for smaller batches' as last_error,
         null::text as last_class
    from done d
   where d.url_key = 0 or d.url_key = (
           select
\ir url_key.sql
             from rowbell.subscriptions s where s.id = d.subscription_id)
   group by d.subscription_id
),
\ir job_finish_health.sql
