-- The short way of a claim (docs/internals/decisions/0002-jobs.md). Its queries rely on the planner settings of
-- dispatcher/store/sql/job_mode.sql.

-- INTERNAL for dispatcher.
-- Claims first attempts one by one, while their events fit into `most_bytes`. It has the parameters and columns of
-- dispatcher/store/sql/job_claim_simple.sql, and like that statement returns the jobs that it leaves with 0 attempts.
create or replace function rowbell.claim_few(
  ids int[], slots int[], lease_ms bigint[], lowest bigint[], highest bigint[], versions bigint[], token bigint,
  most_bytes bigint, readers jsonb)
returns table (
  subscription int, seq bigint, attempt int, occurred_us bigint, type text, subject text, op text, key text, data text,
  scope text, too_large int, is_body boolean, traceparent text, denied text, backfill_table text, row_version text,
  caused_us bigint)
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  target     rowbell.subscriptions;
  is_current boolean;   -- the caller has its present version. Else new columns could go to a former URL
  job        record;
  event      rowbell.events;
  has_body   boolean;   -- of its type
  has_values boolean;
  stored     rowbell.event_values;
  bytes      bigint;
  plain      jsonb;
begin
  for nth in 1 .. cardinality(ids) loop
    subscription := ids[nth];
    select * into target from rowbell.subscriptions s
     where s.id = subscription and s.xmin::text::bigint = versions[nth];
    is_current := found;
    if not is_current then
      select * into target from rowbell.subscriptions s where s.id = subscription;
    end if;
    continue when target.state is distinct from 'active';

    for job in
        select j.ctid as at, j.event_seq,
               j.lease_until is null and (j.attempts, j.uncounted, j.lost, j.lost_alone) = (0, 0, 0, 0) as is_new
          from rowbell.jobs j
         where j.subscription_id = subscription and j.event_seq between lowest[nth] and highest[nth]
           and (j.lease_until is null or j.lease_until < now())
         order by j.event_seq limit slots[nth] for update skip locked loop
      seq := job.event_seq;
      select * into event from rowbell.events e where e.seq = job.event_seq;
      has_body := event.op is null and event.type_id = any (rowbell.body_types(array[subscription]));
      has_values := has_body or readers ? subscription::text or rowbell.may_have_document(event);
      bytes := coalesce(pg_column_size(event.subject), 0) + coalesce(pg_column_size(event.key), 0);
      if has_values then
        select * into stored from rowbell.event_values v where v.event_seq = job.event_seq and v.subscription_id = 0;
        bytes := bytes + rowbell.values_size(stored.old, stored.new, stored.unchanged);
      end if;
      -- The size is checked twice, because the text can be much longer than the stored data.
      data := case when pg_column_size(event.data) <= most_bytes then event.data::text end;
      bytes := bytes + coalesce(octet_length(data), pg_column_size(event.data), 0);
      if not job.is_new or event.seq is null or bytes > most_bytes or has_values and not is_current then
        return query select subscription, seq, 0, null::bigint, null, null, null, null, null, null, null::int,
                            null::boolean, null, null, null, null, null::bigint;
        continue;
      end if;

      most_bytes := most_bytes - bytes;
      update rowbell.jobs j
         set lease_until = now() + lease_ms[nth] * interval '1 millisecond', lease_token = token, attempts = 1
       where j.ctid = job.at
      -- Each job sets all columns, because they keep their values from one row to the next.
      returning 1, (date_part('epoch', event.occurred_at) * 1000000)::bigint,
                (select t.type from rowbell.event_types t where t.id = event.type_id),
                event.subject, event.op, event.key, rowbell.scope_tenant(event.scope),
                null::int, null::boolean, null, null, null, null, null::bigint
           into attempt, occurred_us, type, subject, op, key, scope,
                too_large, is_body, traceparent, denied, backfill_table, row_version, caused_us;

      if has_values then
        plain := case when subscription = any (event.fanout) and not has_body
                           and rowbell.values_go_as_read(array[target])
                      then rowbell.plain_data(target, event, type, stored, '{}') end;
        if plain is not null then
          data := plain::text;
          is_body := false;
          traceparent := plain ->> 'traceparent';
          row_version := plain ->> 'version';
        else
          select coalesce(v.data, claim_few.data), v.is_body, v.traceparent, v.denied, v.row_version
            into data, is_body, traceparent, denied, row_version
            from rowbell.values_formatted(array[target], array[subscription], array[job.event_seq], array[attempt]) v;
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
        caused_us := (date_part('epoch', rowbell.document_time(stored)) * 1000000)::bigint;
      end if;
      return next;
    end loop;
  end loop;
end $$;
