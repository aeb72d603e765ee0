-- Ends attempts in the usual case: delivered, with no error, no pause and no ordered subject.
-- Parameters: $1 to $13 of job_finish. Rows and indexes: those of job_finish. Locks: jobs rows, in the order of the table.
--
-- The DELETE has no join, which would start a TID scan for each job. unnest is in the select lists, because in FROM it would first
-- store every array as a table (docs/decisions/0002).
with done as (
  delete from rowbell.jobs j
   where j.ctid = any (array(
           select (select k.ctid from rowbell.jobs k
                    where k.subscription_id = e.subscription_id and k.event_seq = e.event_seq and k.lease_token = e.lease_token)
             from (select unnest($1::int[]) as subscription_id, unnest($2::bigint[]) as event_seq, unnest($3::bigint[]) as lease_token) e))
     and j.lease_token = any (array(select distinct unnest($3::bigint[])))   -- another process may have claimed the job meanwhile
  returning j.subscription_id, j.event_seq, j.lease_token, j.uncounted >= j.attempts as manual
),
logged as (
  insert into rowbell.attempts (subscription_id, event_seq, attempt, manual, started_at, dns_ms, connect_ms, tls_ms,
                                first_byte_ms, total_ms, status, class, peer, response_head)
  select e.subscription_id, e.event_seq, e.attempt,
         (e.subscription_id, e.event_seq) in (select d.subscription_id, d.event_seq from done d where d.manual),
         statement_timestamp() - e.age_ms * interval '1 millisecond',
         e.dns_ms, e.connect_ms, e.tls_ms, e.first_byte_ms, e.total_ms, e.status, 'delivered', e.peer, e.response_head
    from (select unnest($1::int[]) as subscription_id, unnest($2::bigint[]) as event_seq, unnest($3::bigint[]) as lease_token,
                 unnest($4::smallint[]) as attempt, unnest($5::bigint[]) as age_ms, unnest($6::real[]) as dns_ms,
                 unnest($7::real[]) as connect_ms, unnest($8::real[]) as tls_ms, unnest($9::real[]) as first_byte_ms,
                 unnest($10::real[]) as total_ms, unnest($11::smallint[]) as status, unnest($12::text[]) as peer,
                 unnest($13::text[]) as response_head) e
   where (select count(*) = cardinality($1::int[]) from done)
      or (e.subscription_id, e.event_seq, e.lease_token) in (select d.subscription_id, d.event_seq, d.lease_token from done d)
),
outcomes as materialized (
  select d.subscription_id, null::timestamptz as not_before, null::timestamptz as failing_since, now() as last_success_at,
         null::timestamptz as last_failure_at, null::text as last_error
    from done d
   group by d.subscription_id
),
\ir job_finish_health.sql
