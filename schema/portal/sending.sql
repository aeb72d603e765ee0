-- What a customer can have sent: a test, one event again, or the events of a time range. Each only queues jobs.

-- Ends the request unless jobs of this endpoint would be sent now.
create or replace function rowbell.endpoint_check_active(endpoint rowbell.subscriptions) returns void
language sql
return rowbell.portal_refuse('conflict',
                             'The endpoint is ' || nullif((endpoint).state, 'active') || '. Resume it first.');

-- Answers send_test. No relay sees the event, so no other subscription gets it. It has no subject, and so no order.
create or replace function rowbell.portal_test(endpoint rowbell.subscriptions) returns jsonb
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  seqs bigint[];
begin
  perform rowbell.endpoint_check_active(endpoint);
  seqs := rowbell.queue_direct(endpoint, rowbell.direct_events(
    endpoint, 'rowbell.test', '{null}', array[jsonb_build_object('test', true, 'subscription', endpoint.name)],
    scopes => array[endpoint.scope]));
  return (select jsonb_build_object('event_id', rowbell.event_id(e.occurred_at, e.seq))
            from rowbell.events e where e.seq = seqs[1]);
end $$;

-- Answers retry_attempt. A job that the application or an operator has cancelled stays so.
create or replace function rowbell.portal_retry(link rowbell.portal_links, endpoint rowbell.subscriptions, id text)
returns jsonb
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  seq   constant bigint := (rowbell.attempt_require(endpoint, id)).event_seq;
  event constant uuid := (select e.id from rowbell.offer_event(link, seq) e);
  gone  constant text := 'The event is no longer available.';
begin
  perform rowbell.endpoint_check_active(endpoint);
  perform rowbell.portal_refuse('conflict', gone) where event is null;
  perform rowbell.portal_refuse('conflict', case
            when w.blocked then 'The event waits for an earlier one of its subject. Retry that one.'
            when w.state = 'cancelled' and w.last_class is distinct from 'aborted' then 'The event was cancelled.' end)
     from rowbell.jobs_waiting w where w.subscription_id = endpoint.id and w.event_seq = seq;
  if rowbell.retry_job_as(endpoint.name, seq, rowbell.link_ticket(link)) is null then
    perform rowbell.portal_refuse('conflict', gone);
  end if;
  return jsonb_build_object('event_id', event);
end $$;

-- Answers replay. A customer wants what has not arrived, so it also requeues the jobs that have failed. Events have no
-- index by scope: one call walks those of all tenants for half a second, and the cursor is the seq that it reached.
create or replace function rowbell.portal_replay(link rowbell.portal_links, endpoint rowbell.subscriptions, given jsonb)
returns jsonb
language plpgsql set search_path = pg_catalog, pg_temp set enable_seqscan = off set enable_bitmapscan = off as $$
declare
  since   constant timestamptz := rowbell.input_time(given, 'since');
  until   constant timestamptz := rowbell.input_time(given, 'until');
  stop_at constant timestamptz := clock_timestamp() + interval '0.5 seconds';
  size    constant int := 2000;
  reached bigint := rowbell.input_text(given, 'cursor', '[0-9]{1,18}', 'the next_cursor of an earlier answer')::bigint;
  queued  bigint := 0;
  step    record;
begin
  perform rowbell.portal_refuse('invalid', 'A replay needs the time since.', 'since') where since is null;
  perform rowbell.portal_refuse('invalid', 'until must be later than since.', 'until') where until <= since;
  perform rowbell.offer_check(link, endpoint);
  perform rowbell.endpoint_check_active(endpoint);
  reached := coalesce(reached, rowbell.seq_before(since));
  loop
    select * into step from rowbell.replay_as(
      endpoint.name, since, until, reached, size, dry_run => false, again => given @> '{"again": true}',
      types => null, rate => null, start_at => null, ticket => rowbell.link_ticket(link));
    queued := queued + step.queued + rowbell.requeue_jobs_as(
      endpoint.name,
      array(select w.event_seq from rowbell.jobs_waiting w cross join lateral rowbell.offer_event(link, w.event_seq) e
             where w.subscription_id = endpoint.id and w.event_seq > reached and w.event_seq <= step.last_seq),
      since, until, dry_run => false, states => '{poisoned,waiting}', most => null, matching => true,
      ticket => rowbell.link_ticket(link));
    reached := case when step.looked_at = size then step.last_seq end;
    exit when reached is null or queued >= size or clock_timestamp() > stop_at;
  end loop;
  return jsonb_build_object('queued', queued, 'next_cursor', reached::text);
end $$;
