-- Ends attempts in the usual case: delivered, with no error, no pause and no ordered subject.
-- Parameters: $1 to $13 of job_finish. Rows, locks and indexes: those of job_finish.
--
-- The DELETE copies each input column three times, so it gets only the keys and their place in the arrays. unnest is in the select
-- lists, because in FROM it would first store every array as a table (docs/decisions/0002).
with done as (
  delete from rowbell.jobs j
   using (select generate_series(1, cardinality($1::int[])) as place,
                 unnest($1::int[]) as subscription_id, unnest($2::bigint[]) as event_seq, unnest($3::bigint[]) as lease_token) e
   where j.ctid = (select k.ctid from rowbell.jobs k
                    where k.subscription_id = e.subscription_id and k.event_seq = e.event_seq)
     and j.lease_token = e.lease_token   -- checked again if the row changed meanwhile
  returning j.subscription_id, j.event_seq, e.place, j.uncounted >= ($4::smallint[])[e.place] as manual
),
logged as (
  insert into rowbell.attempts (subscription_id, event_seq, attempt, manual, started_at, dns_ms, connect_ms, tls_ms,
                                first_byte_ms, total_ms, status, class, peer, response_head)
  select e.subscription_id, e.event_seq, e.attempt, e.place = any (array(select d.place from done d where d.manual)),
         statement_timestamp() - e.age_ms * interval '1 millisecond',
         e.dns_ms, e.connect_ms, e.tls_ms, e.first_byte_ms, e.total_ms, e.status, 'delivered', e.peer, e.response_head
    from (select generate_series(1, cardinality($1::int[])) as place,
                 unnest($1::int[]) as subscription_id, unnest($2::bigint[]) as event_seq, unnest($4::smallint[]) as attempt,
                 unnest($5::bigint[]) as age_ms, unnest($6::real[]) as dns_ms, unnest($7::real[]) as connect_ms,
                 unnest($8::real[]) as tls_ms, unnest($9::real[]) as first_byte_ms, unnest($10::real[]) as total_ms,
                 unnest($11::smallint[]) as status, unnest($12::text[]) as peer, unnest($13::text[]) as response_head) e
   where (select count(*) = cardinality($1::int[]) from done) or e.place = any (array(select d.place from done d))
),
outcomes as materialized (
  select d.subscription_id, null::timestamptz as not_before, null::timestamptz as failing_since, now() as last_success_at,
         null::timestamptz as last_failure_at, null::text as last_error
    from done d
   group by d.subscription_id
),
\ir job_finish_health.sql
