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

-- Answers send_test, whatever a webhook's state. No relay sees the event, so no other subscription gets it. The test
-- of a pull endpoint is a job like its others.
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
  perform rowbell.endpoint_check_active(endpoint) where endpoint.kind = 'pull';
  if wanted is not null then
    select * into subject, data from rowbell.portal_test_example(link, endpoint, wanted);
  end if;
  data := data || jsonb_build_object('test', true, 'subscription', endpoint.name);
  perform convert_to(concat(endpoint.scope, data), 'UTF8');   -- or it would fail the claim of all tests
  seqs := rowbell.direct_events(endpoint, 'rowbell.test', array[subject], array[data], scopes => array[endpoint.scope]);
  if endpoint.kind = 'pull' then
    perform rowbell.queue_direct(endpoint, seqs);
  else
    perform rowbell.test_queue(endpoint.id, seqs[1]);
  end if;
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
    where endpoint.kind = 'pull'
       or (select rowbell.event_is_test(e) from rowbell.events e where e.seq = seq) is not true;
  perform rowbell.portal_refuse('conflict', gone) where event is null or rowbell.erased_at(seq) is not null;
  perform rowbell.portal_refuse('conflict', case
            when w.blocked then 'The event waits for an earlier one of its subject. Retry that one.'
            when w.state = 'cancelled' and (w.last_class in ('aborted', 'expired')) is not true
              then 'The event was cancelled.' end)
     from rowbell.jobs_waiting w where w.subscription_id = endpoint.id and w.event_seq = seq;
  if rowbell.retry_job_as(endpoint.name, seq, rowbell.link_ticket(link)) is null then
    perform rowbell.portal_refuse('conflict', gone);
  end if;
  perform rowbell.pull_take_back(endpoint, seq - 1, seq) where endpoint.kind = 'pull';
  return jsonb_build_object('event_id', event);
end $$;

-- Requeues the jobs in a range of seqs that wait for a retry, were given up or have expired, and returns how many will
-- be sent. One that the condition no longer wants is removed instead.
create or replace function rowbell.portal_requeue(
  link rowbell.portal_links, endpoint rowbell.subscriptions, after_seq bigint, last_seq bigint, since timestamptz,
  until timestamptz, is_dry boolean)
returns bigint
language plpgsql set search_path = pg_catalog, pg_temp set enable_seqscan = off set enable_bitmapscan = off as $$
declare
  wanted   bigint[];
  unwanted bigint[];
begin
  select array_agg(j.event_seq) filter (where not j.is_unwanted), array_agg(j.event_seq) filter (where j.is_unwanted)
    into wanted, unwanted
    from (select w.event_seq, case when w.last_class in ('condition', 'expired')
                                   then rowbell.condition_wants(endpoint, w.event_seq) end is false as is_unwanted
            from rowbell.jobs_waiting w cross join lateral rowbell.offer_event(link, w.event_seq) e
           where w.subscription_id = endpoint.id and w.event_seq > after_seq and w.event_seq <= last_seq
             and (w.state <> 'cancelled' or w.last_class = 'expired') offset 0) j;
  return sum(done) filter (where c.counts)
    from (values (wanted, true), (unwanted, false)) as c (seqs, counts)
   cross join rowbell.requeue_jobs_as(
     endpoint.name, coalesce(c.seqs, '{}'), since, until, is_dry, states => '{poisoned,waiting,cancelled}',
     most => null, matching => true, ticket => rowbell.link_ticket(link)) as done;
end $$;

-- Answers a replay without a period: the events that an endpoint has a job for, of any age. It also counts those that
-- are on their way, and ends the waits that hold them up. One call takes 2,000 jobs, and the cursor is the last seq.
create or replace function rowbell.portal_send_missing(
  link rowbell.portal_links, endpoint rowbell.subscriptions, after_seq bigint, is_dry boolean)
returns jsonb
language plpgsql set search_path = pg_catalog, pg_temp set enable_seqscan = off set enable_bitmapscan = off as $$
declare
  size   constant int := 2000;
  step   record;
  queued bigint;
begin
  select max(n.event_seq) as last_seq, count(*) = size as is_full, count(*) filter (where n.is_on_its_way) as on_way,
         count(*) filter (where n.last_class = 'erased') as erased into step
    from ((select j.event_seq, true, null from rowbell.jobs j
            where j.subscription_id = endpoint.id and j.event_seq > after_seq order by j.event_seq limit size)
          union all
          (select w.event_seq, w.state = 'held' or w.run_at <= now(), w.last_class from rowbell.jobs_waiting w
            where w.subscription_id = any (array[endpoint.id]) and w.event_seq > after_seq
            order by w.subscription_id, w.event_seq limit size)
          order by 1 limit size) as n (event_seq, is_on_its_way, last_class);
  queued := step.on_way + rowbell.portal_requeue(link, endpoint, after_seq, step.last_seq, null, null, is_dry);
  perform rowbell.pull_take_back(endpoint, after_seq, step.last_seq) where endpoint.kind = 'pull' and not is_dry;
  perform rowbell.waits_end(array[endpoint.id], 0) where after_seq = 0 and not is_dry;
  return jsonb_build_object('queued', queued, 'next_cursor', case when step.is_full then step.last_seq::text end)
         || jsonb_strip_nulls(jsonb_build_object('erased', nullif(step.erased, 0)));
end $$;

-- Answers replay. A customer wants what has not arrived, so it also requeues failed and expired jobs. Events have no
-- index by scope: one call walks those of all tenants for half a second, and the cursor is the seq that it reached.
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
  perform rowbell.portal_refuse('invalid', 'until and again need the time since.', 'since')
    where since is null and (until is not null or given @> '{"again": true}');
  perform rowbell.portal_refuse('invalid', 'until must be later than since.', 'until') where until <= since;
  perform rowbell.offer_check(link, endpoint);
  perform rowbell.endpoint_check_active(endpoint);
  if since is null then
    return rowbell.portal_send_missing(link, endpoint, coalesce(reached, 0), is_dry);
  end if;
  reached := coalesce(reached, rowbell.seq_before(since));
  loop
    select * into step from rowbell.replay_counted(
      endpoint.name, since, until, reached, size, is_dry, again => given @> '{"again": true}',
      types => null, rate => null, start_at => null, ticket => rowbell.link_ticket(link));
    queued := queued + step.queued
              + rowbell.portal_requeue(link, endpoint, reached, step.last_seq, since, until, is_dry);
    erased := erased + step.erased + (   -- with `again`, the step has counted these
      select count(*) from rowbell.jobs_waiting w cross join lateral rowbell.offer_event(link, w.event_seq) e
       where not given @> '{"again": true}' and w.subscription_id = endpoint.id and w.event_seq > reached
         and w.event_seq <= step.last_seq and w.last_class = 'erased'
         and (select rowbell.event_is_within(x, since, until) from rowbell.events x where x.seq = w.event_seq));
    reached := case when step.looked_at = size then step.last_seq end;
    exit when reached is null or queued >= size or clock_timestamp() > stop_at;
  end loop;
  return jsonb_build_object('queued', queued, 'next_cursor', reached::text)
         || jsonb_strip_nulls(jsonb_build_object('erased', nullif(erased, 0)));
end $$;
