-- The test events of customers. A test is an event of the type rowbell.test, which waits in endpoint_tests and has no
-- job. So no backlog, pause or order holds it up, and its failure leaves only an attempt. job_finish.sql ends it.

-- Queues a test event for one more attempt. Returns false if it is queued already.
create or replace function rowbell.test_queue(subscription int, seq bigint) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.refuse_copied(subscription);
  insert into rowbell.endpoint_tests (event_seq, subscription_id, attempt)
    select seq, subscription, rowbell.job_next_attempt(coalesce(max(a.attempt), 0))
      from rowbell.attempts_of(seq) a where a.subscription_id = subscription
    on conflict do nothing;
  return found;
end $$;

-- True if this event is a test.
create or replace function rowbell.event_is_test(event rowbell.events) returns boolean
language sql stable
return (event).type_id = (select t.id from rowbell.event_types t where t.type = 'rowbell.test');

-- Returns a test's body with the member "test": true, unless it is no object, or the template has a mark of its own.
create or replace function rowbell.test_marked(body text, parts rowbell.template_part[]) returns text
language sql stable
return case when jsonb_typeof(body::jsonb) <> 'object' or body::jsonb ? 'test'
                 or exists (select from unnest(parts) p where p.path = '{test}') then body
            else concat(left(rowbell.trimmed(body), -1), case when body::jsonb <> '{}' then ',' end,
                        '"test":true}') end;

-- Returns what a test event sends. If its data has an `example` of a real type, it sends that, as a sample of the type.
-- is_body: `data` is the whole body (values/formats.sql). problem: why the template would not deliver such an event.
create or replace function rowbell.test_content(
  target rowbell.subscriptions, event rowbell.events, attempt int, is_marked boolean default true,
  out type text, out data text, out is_body boolean, out is_sample boolean, out problem text)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  content constant jsonb := coalesce(event.data -> 'example', event.data);
  parts   rowbell.template_part[];
begin
  type := coalesce(event.data ->> 'type', 'rowbell.test');
  is_sample := event.data ? 'example';
  parts := rowbell.template_parts(rowbell.template_of(target, type, content ->> 'table'));
  if parts is not null then
    select case when is_marked then rowbell.test_marked(f.body, parts) else f.body end, f.problem into data, problem
      from rowbell.template_filled(parts, rowbell.template_extended(rowbell.template_envelope(
             event.seq, event.occurred_at, type, event.subject, event.scope, rowbell.source(), is_marked, content),
             parts, target, event.data ->> 'kind' = 'object')) f;
    problem := coalesce(case when event.data ->> 'kind' = 'object' then rowbell.template_omission(parts, content) end,
                        problem);
  elsif event.data @> '{"is_row": true}' and rowbell.format_needs_values(target.settings) then
    data := rowbell.format_body(target, event, content, null, attempt)
            || case when is_marked then '{"test": true}' else '{}' end::jsonb;
  end if;
  is_body := data is not null;
  data := coalesce(data, content::text);
end $$;

-- INTERNAL for dispatcher.
-- Leases at most `most` tests for subscriptions of these kinds, and returns what they send. A customer has at most
-- eight in flight, so that a server that hangs delays no other customer's test.
-- A test whose lease has run out is recorded as lost, and is not sent again.
create or replace function rowbell.tests_claim(kinds text[], most int)
returns table (subscription_id int, event_seq bigint, attempt smallint, event_id uuid, occurred_at text, subject text,
               scope text, type text, data text, is_body boolean, is_sample boolean)
language plpgsql security definer rows 1 set search_path = pg_catalog, pg_temp set jit = off as $$
#variable_conflict use_column
begin
  with ended as (
    delete from rowbell.endpoint_tests t
     where t.event_seq = any (array(
       select k.event_seq from rowbell.endpoint_tests k
        where k.lease_until < now()
           or (select true from rowbell.subscriptions s where s.id = k.subscription_id) is null
           or (select rowbell.event_is_test(e) from rowbell.events e where e.seq = k.event_seq) is not true
          for update skip locked))
    returning t.*)
  insert into rowbell.attempts_stored (subscription_id, event_seq, attempt, manual, started_at, class)
    select d.subscription_id, d.event_seq, d.attempt, d.attempt > 1, now(), 'lost'
      from ended d where d.lease_until < now();

  return query
    with turns as (
      select k.event_seq,
             row_number() over (partition by s.owner, s.customer order by k.lease_until is null, k.event_seq) as turn
        from rowbell.endpoint_tests k
       cross join lateral (select * from rowbell.subscriptions x where x.id = k.subscription_id limit 1) s
       where s.kind = any (kinds) and not (select rowbell.is_copy())),
    claimed as (
      update rowbell.endpoint_tests t set lease_until = now() + interval '1 minute'
       where t.event_seq = any (array(
         select k.event_seq from turns n join rowbell.endpoint_tests k on k.event_seq = n.event_seq
          where n.turn <= 8 and k.lease_until is null
          order by n.turn, n.event_seq limit most for update of k skip locked))
      returning t.*)
    select c.subscription_id, c.event_seq, c.attempt, rowbell.event_id(e.occurred_at, e.seq),
           to_char(e.occurred_at at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'), e.subject,
           rowbell.scope_tenant(e.scope), b.type, b.data, b.is_body, b.is_sample
      from claimed c
     cross join lateral (select v as event, v.* from rowbell.events v where v.seq = c.event_seq limit 1) e
     cross join rowbell.test_content((select s from rowbell.subscriptions s where s.id = c.subscription_id), e.event,
                                     c.attempt) b;
end $$;
