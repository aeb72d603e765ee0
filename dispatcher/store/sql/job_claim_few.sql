-- Stands in for job_claim_simple.sql while claims find only a few jobs (schema/jobs/claim_few.sql).
-- Parameters: as in job_claim_simple.sql
-- Rows and indexes: as in job_claim_simple. Locks: the rows it returns, FOR UPDATE SKIP LOCKED.
select c.*, case when @traces::boolean then rowbell.writer_trace(c.seq) end as trace
  from rowbell.claim_few(@subscription_ids::int[], @slots::int[], @lease_ms::bigint[], @lowest::bigint[],
                         @highest::bigint[], @versions::bigint[], @token::bigint, @most_bytes::bigint,
                         @readers::int[]) c;
