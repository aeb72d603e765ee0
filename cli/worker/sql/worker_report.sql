-- Completes, releases and extends leases.
-- Parameters:
--   @completed_tokens
--   @released_tokens
--   @extended_tokens
--   @lease_ms
-- One row: the tokens whose lease is lost. Locks: those jobs.
select rowbell.worker_complete(@completed_tokens::uuid[], strict => false)
       || rowbell.worker_release(@released_tokens::uuid[])
       || rowbell.worker_extend(@extended_tokens::uuid[], @lease_ms::bigint * interval '1 millisecond');
