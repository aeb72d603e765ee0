-- The second half of job_claim and job_claim_ordered.
-- It claims the rows of `found` that fit, records lost attempts, and reads the events.
-- `found` has subscription_id, place (of the subscription in the arrays), event_seq, at, lease_token, and expired (an
-- earlier lease ran out).
-- Rows fit while the sum of their events' bytes stays within @most_bytes.
-- Each subscription's first job comes before any second job.
-- The very first job always fits, so a large event is delivered when its subscription is first.
-- Other oversized jobs are skipped.
-- Sizes are stored sizes, so no data is read for them; the text can be about 100 times as long.
-- rowbell.job_try_claim must read and write what this does, or it cannot find the job that fails it.
\ir job_claim_sizes.sql
sized as materialized (
  select e.*, f.*   -- bytes and type_id come first, because two scans read nothing else
    from found f
    left join lateral (
      select coalesce(pg_column_size(v.data), 0) + coalesce(pg_column_size(v.subject), 0)
             + coalesce(pg_column_size(v.key), 0)
             + case when f.subscription_id = any (@readers::int[]) or
\ir job_claim_reads.sql
                    then ((select z.by_seq from value_sizes z) -> v.seq::text)::int else 0 end as bytes,
\ir job_claim_event.sql
             -- The UPDATE copies its input rows, and would read data that is too large to be delivered.
             pg_column_size(v.data) as stored,
             case when pg_column_size(v.data) <= :JOB_DATA_MOST_BYTES then v.data end as data
        from rowbell.events v where v.seq = f.event_seq limit 1) e on true
),
-- Usually everything fits, and nothing is sorted.
left_over as materialized (
  select b.subscription_id, b.event_seq, b.at
    from (select p.*, sum(p.bytes) filter (where p.turn = 1 or p.bytes <= @most_bytes::bigint)
                        over (order by p.turn) as total
            from (select n.*, row_number() over (order by n.nth, n.place) as turn
                    from (select s.subscription_id, s.event_seq, s.at, s.place, s.bytes,
                                 row_number() over (partition by s.subscription_id order by s.event_seq) as nth
                            from sized s) n) p) b
   where (select sum(s.bytes) from sized s) > @most_bytes::bigint
     and b.turn > 1 and b.bytes is not null and greatest(b.bytes, b.total) > @most_bytes::bigint
),
-- A row that changed between the snapshot and its lock is in `found` but not in `claimed`.
-- The later parts read only `claimed`.
-- An application's open transaction may have removed, held or cancelled a job.
-- Such a row has an xmax, and is skipped if it is locked.
claimed as (
  update rowbell.jobs j
     set lease_until = now() + (@lease_ms::bigint[])[f.place] * interval '1 millisecond',
         lease_token = @token::bigint,
         attempts = rowbell.job_next_attempt(j.attempts),
         uncounted = rowbell.job_next_uncounted(j.attempts, j.uncounted, j.lease_until is not null),
         lost = j.lost + (j.lease_until is not null)::int,
         lost_alone = j.lost_alone + (j.lease_until is not null and j.lease_token % 2 = 1)::int
    from sized f
   where j.ctid = f.at and f.at <> all(array(select o.at from left_over o))
     and (j.lease_until is null or j.lease_until < now())
     and (j.xmax = 0 or (select true from rowbell.jobs k where k.ctid = j.ctid for update skip locked))
  returning f.expired, j.subscription_id, j.event_seq, j.attempts, j.uncounted, j.lost, j.lost_alone,
            f.lease_token, f.occurred_us, f.type_id, f.subject, f.op, f.key, f.stored, f.data, f.scope, f.place,
            f.backfill
),
noted as (
  insert into rowbell.attempts_stored (subscription_id, event_seq, attempt, manual, started_at, class, alone)
  select c.subscription_id, c.event_seq, c.attempts - 1, c.uncounted >= c.attempts, now(), 'lost', c.lease_token % 2 = 1
    from claimed c
   where c.expired
),
\ir job_claim_values.sql
\ir job_claim_types.sql
select c.subscription_id, c.event_seq, c.attempts,
       c.occurred_us, (select n.by_id from type_names n) ->> c.type_id::text as type,
       c.subject, c.op, c.key,
       case when octet_length(c.text) <= :JOB_DATA_MOST_BYTES then c.text end as data, c.scope,
       case when c.stored > :JOB_DATA_MOST_BYTES then c.stored
            when octet_length(c.text) > :JOB_DATA_MOST_BYTES then octet_length(c.text) end as too_large,
       c.is_body, c.traceparent, c.denied,
       c.backfill ->> 'table' as backfill_table, coalesce(c.row_version, c.backfill ->> 'version') as row_version,
       case when c.row_version is not null and c.op is null and c.key is null
            then (date_part('epoch', rowbell.cause_time(c.event_seq)) * 1000000)::bigint end as caused_us,
       case when @traces::boolean then rowbell.writer_trace(c.event_seq) end as trace,
       c.uncounted, c.lost, c.lost_alone,
       c.attempts > 1 and exists (
         select from rowbell.attempts_stored a
          where a.event_seq = c.event_seq and a.subscription_id = c.subscription_id
            and a.status = 429
            and a.started_at < now() - @throttle_ms::bigint * interval '1 millisecond') as throttled_long,
       c.uncounted >= c.attempts or c.uncounted > c.lost and (
         select true from rowbell.attempts_stored a
          where a.event_seq = c.event_seq and a.subscription_id = c.subscription_id and a.manual
          limit 1) is true as requested
  -- A full join is never a nested loop, which would read `valued` again for each job.
  -- The offset 0 makes PostgreSQL convert the data to text only once.
  from (select o.*, coalesce(o.value_text, o.data::text) as text
          from (select k.*, v.data as value_text, v.is_body, v.traceparent, v.denied, v.row_version
                  from claimed k full join valued v on v.subscription_id = k.subscription_id and v.seq = k.event_seq
                 order by k.place, k.event_seq) o
        offset 0) c
union all
select b.subscription_id, min(b.event_seq), 0::smallint,
       null, null, null, null, null, null, null, null, null, null, null, null, null, null, null, null, null,
       null, false, false
  from left_over b
 group by b.subscription_id
union all
select a.id, 0, -1,
       null, null, null, null, null, null, null, null, null, null, null, null, null, null, null, null, null,
       null, false, false
  from asked a where not a.is_current;
