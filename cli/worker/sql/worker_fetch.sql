-- Leases jobs.
-- Parameters:
--   @subscription
--   @job_limit
--   @lease_ms
-- Rows: token, the command's input, and its variables (cli/worker/runner.c). Locks: those jobs, SKIP LOCKED.
select j.token,
       json_build_object('id', j.id, 'type', j.type, 'timestamp', j.occurred_at, 'subject', j.subject, 'scope', j.scope,
                         'attempt', j.attempt, 'data', j.data) || e'\n' as input,
       j.id as "ROWBELL_EVENT_ID", j.type as "ROWBELL_EVENT_TYPE",
       j.subject as "ROWBELL_EVENT_SUBJECT", j.scope as "ROWBELL_EVENT_SCOPE",
       (select rowbell.source()) as "ROWBELL_EVENT_SOURCE", j.attempt as "ROWBELL_ATTEMPT",
       rowbell.worker_is_last_attempt(j.token)::text as "ROWBELL_LAST_ATTEMPT",
       substring(j.data ->> 'traceparent', '^00-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}$') as "TRACEPARENT"
  from rowbell.worker_fetch(@subscription, @job_limit::int, @lease_ms::bigint * interval '1 millisecond') j;
