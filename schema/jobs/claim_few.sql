-- The short way of a claim (docs/internals/decisions/0002-jobs.md). Its queries rely on the planner settings of
-- dispatcher/store/sql/job_mode.sql.

-- INTERNAL for dispatcher.
-- Claims first attempts, while their events fit into `most_bytes`. It has the parameters and columns of
-- dispatcher/store/sql/job_claim_simple.sql without the trace, and like that statement returns the jobs that it leaves
-- with 0 attempts, and a subscription that has changed with -1.
create or replace function rowbell.claim_few(
  ids int[], slots int[], lease_ms bigint[], lowest bigint[], highest bigint[], versions bigint[], token bigint,
  most_bytes bigint, readers int[])
returns table (
  subscription int, seq bigint, attempt int, occurred_us bigint, type text, subject text, op text, key text, data text,
  scope text, too_large int, is_body boolean, traceparent text, denied text, backfill_table text, row_version text,
  caused_us bigint)
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  job    record;
  event  rowbell.events;
  valued record;
  taken  tid[];
  bytes  bigint;
  plain  jsonb;
begin
  for job in
      select s.*, j.*, e.*, e.has_document or e.has_body or s.id = any (readers) as has_values
        from generate_subscripts(ids, 1) as nth
       cross join lateral (select k.id, k as target, k.xmin::text::bigint = versions[nth] as is_current
                             from rowbell.subscriptions k where k.id = ids[nth] and k.state = 'active' offset 0) s
        left join lateral (
         select k.ctid as at, k.event_seq,
                k.lease_until is null and k.attempts | k.uncounted | k.lost | k.lost_alone = 0 as is_new
           from rowbell.jobs k
          where s.is_current and k.subscription_id = ids[nth] and k.event_seq between lowest[nth] and highest[nth]
            and (k.lease_until is null or k.lease_until < now())
          order by k.event_seq limit slots[nth] for update skip locked) j on true
        left join lateral (
          select k as event, rowbell.may_have_document(k) as has_document,
                 k.op is null and k.type_id = any (rowbell.body_types(ids[nth:nth])) as has_body,
                 coalesce(pg_column_size(k.subject), 0) + coalesce(pg_column_size(k.key), 0) as size,
                 (select t.type from rowbell.event_types t where t.id = k.type_id)
            from rowbell.events k where k.seq = j.event_seq offset 0) e on true
       where j.at is not null or not s.is_current loop
    event := job.event;
    -- The size is checked twice, because the text can be much longer than the stored data.
    data := case when pg_column_size(event.data) <= most_bytes then event.data::text end;
    bytes := job.size + coalesce(octet_length(data), pg_column_size(event.data), 0);
    if job.has_values then
      select v as stored, bytes + rowbell.values_size(v.old, v.new, v.unchanged) as bytes,
             (select o.is_open from rowbell.values_open((job.target).owner, (job.target).steered_by, v.published_id,
                                                        rowbell.values_origin(v)) o)
        into valued from rowbell.event_values v where v.event_seq = job.event_seq and v.subscription_id = 0;
      bytes := coalesce(valued.bytes, bytes);
    end if;
    if (job.is_new and bytes <= most_bytes) is not true then
      return query select job.id, coalesce(job.event_seq, 0), case when job.is_current then 0 else -1 end,
                          null::bigint, null, null, null, null, null, null,
                          null::int, null::boolean, null, null, null, null, null::bigint;
      continue;
    end if;
    most_bytes := most_bytes - bytes;
    taken := array_append(taken, job.at);
    -- Each job sets all columns, because they keep their values from one row to the next.
    select job.id, job.event_seq, 1, (date_part('epoch', event.occurred_at) * 1000000)::bigint, job.type,
           event.subject, event.op, event.key, rowbell.scope_tenant(event.scope),
           null::int, null::boolean, null, null, null, null, null::bigint
      into subscription, seq, attempt, occurred_us, type, subject, op, key, scope,
           too_large, is_body, traceparent, denied, backfill_table, row_version, caused_us;

    if job.has_values then
      plain := case when subscription = any (event.fanout) and not job.has_body
                         and rowbell.values_go_as_read(array[job.target])
                    then rowbell.plain_data(job.target, event, type, valued.stored, '{}', valued.is_open) end;
      if plain is not null then
        data := plain::text;
        is_body := false;
        traceparent := plain ->> 'traceparent';
        row_version := plain ->> 'version';
      else
        select coalesce(v.data, claim_few.data), v.is_body, v.traceparent, v.denied, v.row_version
          into data, is_body, traceparent, denied, row_version
          from rowbell.values_formatted(array[job.target], array[subscription], array[seq], array[attempt]) v;
      end if;
      if octet_length(data) > :JOB_DATA_MOST_BYTES then
        too_large := octet_length(data);
        data := null;
      end if;
    end if;
    if op is null and (key is not null or type = 'rowbell.backfill.done') then
      backfill_table := event.data ->> 'table';
      row_version := coalesce(row_version, event.data ->> 'version');
    elsif op is null and row_version is not null then
      caused_us := (date_part('epoch', rowbell.document_time(valued.stored)) * 1000000)::bigint;
    end if;
    return next;
  end loop;
  if taken is not null then
    update rowbell.jobs j
       set lease_until = now() + lease_ms[array_position(ids, j.subscription_id)] * interval '1 millisecond',
           lease_token = token, attempts = 1
     where j.ctid = any (taken);
  end if;
end $$;
