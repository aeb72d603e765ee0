-- What a customer can have sent: a test, one event again, or the events of a time range. Each only queues work.

-- Ends the request unless jobs of this endpoint would be sent now.
create or replace function rowbell.endpoint_check_active(endpoint rowbell.subscriptions) returns void
language sql
return rowbell.portal_refuse('conflict',
                             'The endpoint is ' || nullif((endpoint).state, 'active') || '. Resume it first.');

-- Returns the subject and the further data of a test that is an example of this type (jobs/tests.sql), or ends the
-- request. Like the list of types, it leaves out a column that the link does not offer or its owner may not read.
create or replace function rowbell.portal_test_example(
  link rowbell.portal_links, endpoint rowbell.subscriptions, wanted text, out subject text, out data jsonb)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  shown  constant json := to_json(left(wanted, 60));
  sample record;
begin
  perform rowbell.portal_refuse('not_offered', format('The event type %s is not on offer.', shown), 'type')
    where not exists (select from rowbell.contract_types(link.owner, rowbell.offer_webhook(link), null) t
                       where t.type = wanted and rowbell.offer_lists(link, t.type, t.kind));
  if endpoint.settings ? 'include' then
    link.columns := link.columns || rowbell.offer_other_names(link, rowbell.values_columns(endpoint));
    endpoint.settings := endpoint.settings || jsonb_build_object('include', array(
      select c.name from rowbell.offer_columns(link) c
       where c.type = wanted and c.denied is null and endpoint.settings -> 'include' ? c.name));
  end if;
  select * into sample from rowbell.contract_schemas(link.owner, endpoint, array[wanted]);
  perform rowbell.portal_refuse('invalid', case
            when sample.type is null then format('The endpoint does not get the event type %s.', shown)
            when sample.example is null and sample.schema <> '{}'
              then format('The event type %s has no example. Choose another type, or none.', shown) end, 'type');
  subject := rowbell.example_subject(wanted, sample.is_row, sample.example);
  data := jsonb_build_object('type', wanted, 'is_row', sample.is_row, 'example', coalesce(sample.example, '{}'));
end $$;

-- Answers send_test, whatever the endpoint's state. No relay sees the event, so no other subscription gets it.
create or replace function rowbell.portal_test(link rowbell.portal_links, endpoint rowbell.subscriptions, given jsonb)
returns jsonb
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  wanted  constant text := nullif(given ->> 'type', 'rowbell.test');
  subject text;
  data    jsonb := '{}'::jsonb;
  seqs    bigint[];
begin
  perform rowbell.endpoint_check_not_copied(endpoint);
  if wanted is not null then
    select * into subject, data from rowbell.portal_test_example(link, endpoint, wanted);
  end if;
  data := data || jsonb_build_object('test', true, 'subscription', endpoint.name);
  perform convert_to(concat(endpoint.scope, data), 'UTF8');   -- or it would fail the claim of all tests
  seqs := rowbell.direct_events(endpoint, 'rowbell.test', array[subject], array[data], scopes => array[endpoint.scope]);
  perform rowbell.test_queue(endpoint.id, seqs[1]);
  return (select jsonb_build_object('event_id', rowbell.event_id(e.occurred_at, e.seq))
            from rowbell.events e where e.seq = seqs[1]);
end $$;

-- Answers retry_attempt. A job that the application or an operator has cancelled stays so.
create or replace function rowbell.portal_retry(link rowbell.portal_links, endpoint rowbell.subscriptions, id text)
returns jsonb
language plpgsql set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_variable
declare
  seq   constant bigint := (rowbell.attempt_require(endpoint, id)).event_seq;
  event constant uuid := (select e.id from rowbell.offer_event(link, seq) e);
  gone  constant text := 'The event is no longer available.';
begin
  perform rowbell.endpoint_check_not_copied(endpoint);
  perform rowbell.endpoint_check_active(endpoint)
    where (select rowbell.event_is_test(e) from rowbell.events e where e.seq = seq) is not true;
  perform rowbell.portal_refuse('conflict', gone) where event is null or rowbell.erased_at(seq) is not null;
  perform rowbell.portal_refuse('conflict', case
            when w.blocked then 'The event waits for an earlier one of its subject. Retry that one.'
            when w.state = 'cancelled' and (w.last_class in ('aborted', 'expired')) is not true
              then 'The event was cancelled.' end)
     from rowbell.jobs_waiting w where w.subscription_id = endpoint.id and w.event_seq = seq;
  if rowbell.retry_job_as(endpoint.name, seq, rowbell.link_ticket(link)) is null then
    perform rowbell.portal_refuse('conflict', gone);
  end if;
  return jsonb_build_object('event_id', event);
end $$;

-- Counts an endpoint's jobs that are ready, running or held, among the next `most` events after a seq.
create or replace function rowbell.jobs_under_way(endpoint_id int, after_seq bigint, most int) returns bigint
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  last_seq constant bigint := (
    select max(n.seq) from (select e.seq from rowbell.events e where e.seq > after_seq order by e.seq limit most) n);
begin
  return (select count(*) from rowbell.jobs j
           where j.subscription_id = endpoint_id and j.event_seq > after_seq and j.event_seq <= last_seq)
       + (select count(*) from rowbell.jobs_waiting w
           where w.subscription_id = endpoint_id and w.event_seq > after_seq and w.event_seq <= last_seq
             and (w.state = 'held' or w.run_at <= now()));
end $$;

-- Answers replay. A customer wants what has not arrived, so it also requeues failed and expired jobs. Events have no
-- index by scope: one call walks those of all tenants for half a second, and the cursor is the seq that it reached.
-- Without `since`, it takes the events since the endpoint was added, and all of its jobs. It then also counts those
-- that are on their way, and ends the waits that hold them up.
create or replace function rowbell.portal_replay(link rowbell.portal_links, endpoint rowbell.subscriptions, given jsonb)
returns jsonb
language plpgsql set search_path = pg_catalog, pg_temp set enable_seqscan = off set enable_bitmapscan = off as $$
declare
  since   constant timestamptz := rowbell.input_time(given, 'since');
  until   constant timestamptz := rowbell.input_time(given, 'until');
  is_dry  constant boolean := given @> '{"dry_run": true}';
  stop_at constant timestamptz := clock_timestamp() + interval '0.5 seconds';
  size    constant int := 2000;
  reached bigint := rowbell.input_text(given, 'cursor', '[0-9]{1,18}', 'the next_cursor of an earlier answer')::bigint;
  queued  bigint := 0;
  erased  bigint := 0;
  step    record;
begin
  perform rowbell.portal_refuse('invalid', 'until must be later than since.', 'until') where until <= since;
  perform rowbell.offer_check(link, endpoint);
  perform rowbell.endpoint_check_active(endpoint);
  reached := coalesce(reached, least(
    rowbell.seq_before(coalesce(since, endpoint.created_at)),
    (select w.event_seq - 1 from rowbell.jobs_waiting w where w.subscription_id = any (array[endpoint.id])
        and since is null order by w.subscription_id, w.event_seq limit 1)));
  loop
    if (since, until) is null then
      queued := queued + rowbell.jobs_under_way(endpoint.id, reached, size);
    end if;
    select * into step from rowbell.replay_counted(
      endpoint.name, coalesce(since, endpoint.created_at), until, reached, size, is_dry,
      again => given @> '{"again": true}', types => null, rate => null, start_at => null,
      ticket => rowbell.link_ticket(link));
    queued := queued + step.queued + rowbell.requeue_jobs_as(
      endpoint.name,
      array(select w.event_seq from rowbell.jobs_waiting w cross join lateral rowbell.offer_event(link, w.event_seq) e
             where w.subscription_id = endpoint.id and w.event_seq > reached and w.event_seq <= step.last_seq
               and (w.state <> 'cancelled' or w.last_class = 'expired')),
      since, until, is_dry, states => '{poisoned,waiting,cancelled}', most => null, matching => true,
      ticket => rowbell.link_ticket(link));
    erased := erased + step.erased + (   -- with `again`, the step has counted these
      select count(*) from rowbell.jobs_waiting w cross join lateral rowbell.offer_event(link, w.event_seq) e
       where not given @> '{"again": true}' and w.subscription_id = endpoint.id and w.event_seq > reached
         and w.event_seq <= step.last_seq and w.last_class = 'erased'
         and (select rowbell.event_is_within(x, since, until) from rowbell.events x where x.seq = w.event_seq));
    reached := case when step.looked_at = size then step.last_seq end;
    exit when reached is null or queued >= size or clock_timestamp() > stop_at;
  end loop;
  perform rowbell.waits_end(array[endpoint.id]) where (since, until, reached) is null and not is_dry;
  return jsonb_build_object('queued', queued, 'next_cursor', reached::text)
         || jsonb_strip_nulls(jsonb_build_object('erased', nullif(erased, 0)));
end $$;
