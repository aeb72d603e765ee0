-- Pull endpoints, whose customers poll for their events (docs/reference/portal-api.md). Such an endpoint gets the
-- events and bodies of a webhook, and leases its jobs as a worker does, in the name of its owner.

-- Gives a pull endpoint a new key, and returns it. The former ones end within grace_seconds.
create or replace function rowbell.pull_key_new(endpoint_id int, grace_seconds int) returns text
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  key constant text := 'rbk_' || encode(rowbell.random_key(), 'hex');
begin
  update rowbell.pull_keys k set ends_at = least(k.ends_at, now() + make_interval(secs => grace_seconds))
   where k.subscription_id = endpoint_id;
  delete from rowbell.pull_keys k where k.subscription_id = endpoint_id and k.ends_at <= now();
  perform rowbell.portal_refuse('conflict', 'Too many old keys are still valid. Rotate without a grace period.')
     from rowbell.pull_keys k where k.subscription_id = endpoint_id having count(*) > 7;
  insert into rowbell.pull_keys (digest, subscription_id) values (rowbell.token_digest(key), endpoint_id);
  return key;
end $$;

-- Returns the endpoint that this key opens, or NULL.
create or replace function rowbell.pull_endpoint_of(key text) returns rowbell.subscriptions
language plpgsql stable set search_path = pg_catalog, pg_temp set enable_seqscan = off as $$
begin
  return (select s from rowbell.subscriptions s
           where s.id = (select k.subscription_id from rowbell.pull_keys k
                          where k.digest = rowbell.token_digest(key) and (k.ends_at > clock_timestamp()) is not false));
end $$;

-- Ends the jobs with these ack_ids as delivered. An ack_id is the token of one lease, so a repeated request does not
-- acknowledge an event that was sent again meanwhile.
create or replace function rowbell.pull_acknowledge(endpoint rowbell.subscriptions, ack_ids text[]) returns void
language plpgsql set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set plan_cache_mode = force_generic_plan as $$
declare
  own constant text := left(rowbell.worker_token(endpoint.id, 0, 0)::text, 8);
begin
  perform rowbell.portal_refuse('invalid', 'ack takes the ack_id of each event, from this endpoint.', 'ack')
     from unnest(ack_ids) as id where id collate "C" !~* concat('^', own, '(-[0-9a-f]{4}){3}-[0-9a-f]{12}$');
  perform rowbell.worker_end(endpoint.owner, ack_ids::uuid[]);
end $$;

-- Ends the leases on an endpoint's jobs in a range of seqs, so that the next poll gets these again.
create or replace function rowbell.pull_take_back(endpoint rowbell.subscriptions, after_seq bigint, last_seq bigint)
returns void
language plpgsql set search_path = pg_catalog, pg_temp set enable_seqscan = off set enable_bitmapscan = off as $$
begin
  perform rowbell.worker_release(array_agg(rowbell.worker_token(j.subscription_id, j.event_seq, j.lease_token)),
                                 rowbell.ticket_of(endpoint.owner))
     from rowbell.jobs j
    where j.subscription_id = endpoint.id and j.event_seq > after_seq and j.event_seq <= last_seq
      and j.lease_until > now()
   having count(*) > 0;
end $$;

-- Leases the next jobs, and returns each with its body as JSON. A job whose body cannot be made is poisoned, as a
-- webhook's is. Templates can enlarge the bodies, so the jobs beyond 1 MiB are given back. The result is text, because
-- jsonb would reorder the members of a template. as_text: each body is a string, whose numbers no parser can round.
create or replace function rowbell.pull_fetch(endpoint rowbell.subscriptions, most int, lease interval, as_text boolean)
returns text[]
language plpgsql set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set plan_cache_mode = force_generic_plan as $$
declare
  seqs     bigint[];
  attempts int[];
  types    text[];
  tokens   uuid[];
  surplus  uuid[];
  bytes    bigint := 0;
  entries  text[] := '{}'::text[];
  item     record;
  job      rowbell.jobs;
begin
  select array_agg(rowbell.event_seq(n.id)), array_agg(n.attempt), array_agg(n.type), array_agg(n.token)
    into seqs, attempts, types, tokens
    from rowbell.worker_next(endpoint.name, '{}', most, lease, rowbell.ticket_of(endpoint.owner)) n;
  if seqs is null then
    return entries;
  end if;
  for item in
      select v.*, array_position(seqs, v.seq) as place, (select e from rowbell.events e where e.seq = v.seq) as event
        from rowbell.values_of_jobs(endpoint.id, seqs, attempts) v order by v.seq loop
    if bytes > 1048576 then
      surplus := surplus || tokens[item.place];
      continue;
    elsif types[item.place] = 'rowbell.test' then
      select * into item.data, item.denied from rowbell.body_text(endpoint, item.event, attempts[item.place]);
    elsif item.denied is null then
      item.data :=
        rowbell.body_around(endpoint, item.event, types[item.place], item.data, item.is_body, item.traceparent);
    end if;
    if item.denied is null then
      item.data := case when as_text then to_json(item.data)::text else item.data end;
      entries := entries || format('{"id":"%s","type":%s,"attempt":%s,"ack_id":"%s","body":%s}',
                                   rowbell.event_id((item.event).occurred_at, item.seq), to_json(types[item.place]),
                                   attempts[item.place], tokens[item.place], item.data);
      bytes := bytes + octet_length(item.data);
    else
      select * into job from rowbell.jobs j where j.subscription_id = endpoint.id and j.event_seq = item.seq;
      perform rowbell.worker_note_failure(job, 'rejected', item.denied);
      perform rowbell.worker_set_aside(job, 'rejected', null, rowbell.lastval_kept());
    end if;
  end loop;
  perform rowbell.worker_release(surplus, rowbell.ticket_of(endpoint.owner)) where surplus is not null;
  return entries;
end $$;

-- Answers a request that has the key of this endpoint. It never waits: wait_seconds asks the portal to.
-- retry_after: no hint will tell when a lease or a pause for the rate is over, so the portal asks again by then.
create or replace function rowbell.pull_answer(
  endpoint rowbell.subscriptions, operation text, parameters jsonb, body text,
  out status int, out answer text, out wait_seconds int, out retry_after int)
language plpgsql set search_path = pg_catalog, pg_temp set enable_seqscan = off set enable_bitmapscan = off as $$
declare
  given   jsonb;
  most    int;
  lease   interval;
  entries text[] := '{}'::text[];
begin
  if operation <> 'receive' then
    perform rowbell.portal_refuse('not_allowed', 'This key only polls the events of its endpoint.');
  elsif parameters ->> 'endpoint' is distinct from endpoint.name then
    perform rowbell.portal_refuse('not_found', 'There is no such endpoint.');
  elsif parameters - 'endpoint' <> '{}' then
    perform rowbell.portal_refuse('invalid', 'This route has no query. Send a JSON object as the body.');
  end if;
  given := rowbell.input_body(
    body, '{"ack": "array", "max": "number", "wait_seconds": "number", "lease_seconds": "number",
            "body_as_text": "boolean"}', null);
  most := coalesce(rowbell.input_number(given, 'max', 0, 1000), 100);
  lease := make_interval(secs => coalesce(rowbell.input_number(given, 'lease_seconds', 1, 3600), 60));
  wait_seconds := coalesce(rowbell.input_number(given, 'wait_seconds', 0, 25), 10);   -- proxies often allow 15
  if given -> 'ack' not in ('null', '[]') then
    perform rowbell.pull_acknowledge(endpoint, rowbell.call_texts(given, 'ack'));
  end if;
  update rowbell.subscription_state h
     set polled_at = now(), failing_since = case when not rowbell.pull_is_silent(h.polled_at) then h.failing_since end
   where h.ctid = (select k.ctid from rowbell.subscription_state k
                    where k.subscription_id = endpoint.id and (k.polled_at > now() - interval '1 minute') is not true
                      for no key update skip locked);
  if endpoint.state <> 'active' then   -- an error would undo the acknowledgements
    status := 409;
    answer := rowbell.portal_problem('conflict', format('The endpoint is %s. Resume it first.', endpoint.state))::text;
    wait_seconds := null;
    return;
  elsif most > 0 then
    entries := rowbell.pull_fetch(endpoint, most, lease, given @> '{"body_as_text": true}');
  end if;
  status := 200;
  -- Each answer tells of a gap, because any one answer can be lost.
  answer := format('{"data":[%s],%s', array_to_string(entries, ','),
                   substr((rowbell.endpoint_set_aside(endpoint.id)).gap::text, 2));
  if entries <> '{}' or most = 0 then
    wait_seconds := null;
  else
    retry_after := (select 1 from rowbell.jobs j
                     where j.subscription_id = endpoint.id and j.event_seq >= (select rowbell.queue_start(endpoint.id))
                     limit 1);
  end if;
end $$;
