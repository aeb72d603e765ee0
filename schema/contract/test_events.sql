-- The made-up events of `rowbell subscription test --type` and of the portal's tests. They come from schemas and
-- examples, never from a row.

-- Returns the subject of a made-up event.
create or replace function rowbell.example_subject(type text, is_row boolean, example jsonb) returns text
language sql stable
return case when is_row then example ->> 'table'
            else coalesce((rowbell.object_type_named(type)).source ->> 'from', regexp_replace(type, '[.][^.]*$', ''))
       end || '/rowbell-test';

-- Returns a made-up event, as jobs/tests.sql reads it. The arguments after `target` are those of contract_schemas.
create or replace function rowbell.example_event(
  target rowbell.subscriptions, type text, kind text, is_row boolean, example jsonb)
returns rowbell.events
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_variable
declare
  event rowbell.events;
begin
  event.seq := 0;
  event.occurred_at := now();
  event.scope := target.scope;
  event.type_id := (select t.id from rowbell.event_types t where t.type = 'rowbell.test');
  if type = 'rowbell.test' then
    event.data := jsonb_build_object('test', true, 'subscription', target.name);
  else
    event.subject := rowbell.example_subject(type, is_row, example);
    event.data := jsonb_build_object('type', type, 'kind', kind, 'is_row', is_row, 'example', coalesce(example, '{}'));
  end if;
  return event;
end $$;

-- The same for a type that a subscription gets, or for rowbell.test. `data` is used instead of the type's example.
create or replace function rowbell.sample_event(
  caller name, target rowbell.subscriptions, type text, data jsonb default null)
returns rowbell.events
language plpgsql set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_variable
declare
  sample record;
begin
  if type = 'rowbell.test' then
    return rowbell.example_event(target, type, null, false, null);
  end if;
  select * into sample from rowbell.contract_schemas(caller, target, array[type]) t where t.type = type;
  data := coalesce(data, sample.example);
  if not found then
    raise exception 'rowbell: % event type %', coalesce(target.name || ' gets no', 'there is no'), quote_literal(type)
      using errcode = 'undefined_object',
            hint = concat('See rowbell type list', ' --subscription ' || target.name, '.');
  elsif data is null and sample.schema <> '{}' then
    raise exception 'rowbell: the type % has a schema but no example', quote_literal(type)
      using errcode = 'object_not_in_prerequisite_state', hint = 'Give it one where it is declared.';
  end if;
  return rowbell.example_event(target, type, sample.kind, sample.is_row, data);
end $$;

-- INTERNAL for operator.
-- Returns a test event of a type that the caller's subscription gets, or of rowbell.test. The columns are those of a
-- claim. `scope` is a stored scope; NULL for that of the subscription.
create or replace function rowbell.test_event(
  subscription text, type text, scope text default null, ticket text default rowbell.caller_ticket())
returns table (subject text, data text, is_body boolean, backfill_table text, row_version text)
language plpgsql security definer set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  caller  constant name := rowbell.caller_of(ticket);
  target  constant rowbell.subscriptions := rowbell.contract_target(caller, subscription);
  event   rowbell.events;
  problem text;
begin
  if subscription is null or type is null then
    return;
  end if;
  event := rowbell.sample_event(caller, target, type);
  event.scope := coalesce(scope, event.scope);
  select t.data, t.is_body, t.problem into data, is_body, problem from rowbell.test_content(target, event, 1) t;
  perform rowbell.refuse('rowbell', format('the example of %s cannot be sent: ', type) || problem);
  subject := event.subject;
  backfill_table := case event.data ->> 'kind' when 'backfill' then event.data #>> '{example,table}' end;
  row_version := case when event.data ->> 'kind' in ('row', 'object', 'backfill')
                      then event.data #>> '{example,version}' end;
  return next;
end $$;
