-- The table portal_requests has the changes that each customer has made in the last day. It answers a repeated
-- Idempotency-Key, and the limits per hour count its rows. A request that was refused leaves no row.

-- Returns the row of an earlier request with this key, or else a new row without made_at.
create or replace function rowbell.request_open(link rowbell.portal_links, key text, parts text[])
returns rowbell.portal_requests
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  digest  constant bytea := sha256(convert_to(parts::text, 'UTF8'));
  request rowbell.portal_requests;
begin
  perform rowbell.portal_refuse('invalid', 'An Idempotency-Key has 1 to 255 printable ASCII characters.')
    where key collate "C" !~ '^[ -~]{1,255}$';
  select * into request from rowbell.portal_requests r
   where r.customer_key = rowbell.customer_key(link) and r.idempotency_key = key;
  perform rowbell.portal_refuse('key_reused', 'This Idempotency-Key was used for another request.')
    where request.request_digest <> digest;
  request.customer_key := rowbell.customer_key(link);
  request.idempotency_key := coalesce(key, gen_random_uuid()::text);
  request.request_digest := digest;
  return request;
end $$;

-- Returns the limit that a request counts against, or ends the request if that is used up. A long replay counts as
-- one: each cursor that was returned is good for one call that counts against nothing.
create or replace function rowbell.request_quota(link rowbell.portal_links, quota text, replay_cursor text) returns text
language plpgsql set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_variable
declare
  since constant timestamptz := clock_timestamp() - interval '1 hour';
  most  constant int := (link.options -> quota)::int;
  used  record;
begin
  perform rowbell.portal_refuse('not_offered', format('This link allows no %s.', split_part(quota, '_', 1)))
    where most = 0;
  update rowbell.portal_requests r set open_cursor = null
   where replay_cursor is not null
     and r.ctid = (select k.ctid from rowbell.portal_requests k
                    where k.customer_key = rowbell.customer_key(link) and k.open_cursor = replay_cursor limit 1);
  if found then
    return null;
  end if;
  select r.made_at into used from rowbell.portal_requests r
   where r.customer_key = rowbell.customer_key(link) and r.quota = quota and r.made_at > since
   order by r.made_at desc offset most - 1 limit 1;
  if found then
    perform rowbell.portal_refuse('rate_limited', format('The limit of %s is %s.', replace(quota, '_', ' '), most),
                                  retry_after => ceil(extract(epoch from used.made_at - since))::text);
  end if;
  return quota;
end $$;

-- Stores a request that was carried out, with its answer but without the secret in that.
create or replace function rowbell.request_close(request rowbell.portal_requests, answer jsonb) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  request.made_at := clock_timestamp();
  request.open_cursor := answer ->> 'next_cursor';
  request.answer := jsonb_set(answer, '{secret}', 'null', create_if_missing => false);
  insert into rowbell.portal_requests values (request.*);
end $$;

-- INTERNAL for dispatcher.
-- Deletes at most `most` each of expired links, requests of more than a day ago, batches and the notes of
-- endpoint_past.sql. Returns their number. A batch follows the retention of attempts: it stays while its endpoint has
-- one from up to an hour after it. The notes stay while they have attempts or events.
create or replace function rowbell.prune_portal(most int default 1000) returns bigint
language sql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_sort = off set jit = off
begin atomic
  with links as (
    delete from rowbell.portal_links l
     where l.ctid = any (array(select k.ctid from rowbell.portal_links k where k.expires_at < now()
                                order by k.expires_at limit most for update skip locked))
    returning 1),
  requests as (
    delete from rowbell.portal_requests r
     where r.ctid = any (array(select k.ctid from rowbell.portal_requests k where k.made_at < now() - interval '1 day'
                                order by k.made_at limit most for update skip locked))
    returning 1),
  batches as (
    delete from rowbell.endpoint_batches b
     where b.ctid = any (array(select k.ctid from rowbell.endpoint_batches k where k.sent_at < now() - interval '1 hour'
                                order by k.sent_at limit most))
       and (select true from rowbell.endpoint_attempts x
             where x.subscription_id = b.subscription_id and x.failed = any ('{true,false}')
               and x.started_at < b.sent_at + interval '1 hour' limit 1) is null
    returning 1),
  urls as (
    delete from rowbell.former_urls f
     where f.ctid = any (array(select k.ctid from rowbell.former_urls k where k.until < now() - interval '1 hour'
                                order by k.until limit most for update skip locked))
       and (select true from rowbell.endpoint_attempts x
             where x.subscription_id = f.subscription_id and x.failed = any ('{true,false}')
               and x.started_at between f.since and f.until limit 1) is null
    returning 1),
  jobs as (   -- only this statement has `+ 0`, so the log's lookups always take the primary key
    delete from rowbell.removed_jobs j
     where j.ctid = any (array(select k.ctid from rowbell.removed_jobs k order by k.event_seq + 0 limit most))
       and (j.event_seq <= (select p.passed_seq from rowbell.pruning p)
            or (select true from rowbell.events e where e.seq = j.event_seq) is null)
    returning 1),
  endpoints as (
    delete from rowbell.removed_endpoints r
     where r.ctid = any (array(select k.ctid from rowbell.removed_endpoints k
                                where k.removed_at < now() - interval '1 hour'
                                order by k.removed_at limit most for update skip locked))
       and (select true from rowbell.endpoint_attempts x where x.subscription_id = r.subscription_id limit 1) is null
       and (select true from rowbell.removed_jobs j where j.subscription_id = r.subscription_id limit 1) is null
    returning 1)
  select count(*) from (table links union all table requests union all table batches union all table urls
                        union all table jobs union all table endpoints) deleted;
end;
