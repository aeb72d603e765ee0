-- Answers one request of the API.
-- Parameters:
--   @token
--   @operation
--   @parameters       of the path and the query
--   @body             or NULL
--   @idempotency_key  or NULL
-- Rows: one. The reason is for the log, and never for the customer.
-- Locks and indexes: those of the operation, in schema/portal/.
-- A poll does not wait for the disk: if a crash loses its commit, the client only gets some events again.
select r.status, r.answer, r.retry_after, r.reason, r.wait_seconds, r.awaited,
       case when r.awaited is not null then set_config('synchronous_commit', 'off', true) end
  from rowbell.portal_request(@token::text, @operation::text, @parameters::jsonb, @body::text,
                              @idempotency_key::text) r;
