-- The made-up events of `rowbell subscription test --type` and of the portal's tests. They come from schemas and
-- examples, never from a row.

-- Returns the subject of a made-up event.
create or replace function rowbell.example_subject(type text, is_row boolean, example jsonb) returns text
language sql immutable
return case when is_row then example ->> 'table' else regexp_replace(type, '[.][^.]*$', '') end || '/rowbell-test';

-- Returns a test event of a type that the caller's subscription gets. The columns are those of a claim.
create or replace function rowbell.test_event(
  subscription text, type text, ticket text default rowbell.caller_ticket())
returns table (subject text, data text, is_body boolean, backfill_table text, row_version text)
language plpgsql strict security definer set search_path = pg_catalog, pg_temp set jit = off as $$
#variable_conflict use_variable
declare
  caller constant name := rowbell.caller_of(ticket);
  target constant rowbell.subscriptions := rowbell.contract_target(caller, subscription);
  sample record;
  event  rowbell.events;
begin
  select * into sample from rowbell.contract_schemas(caller, target, array[type]) t where t.type = type;
  if not found then
    raise exception 'rowbell: % gets no event type %', subscription, quote_literal(type)
      using errcode = 'undefined_object', hint = format('See rowbell type list --subscription %s.', subscription);
  elsif sample.example is null and sample.schema <> '{}' then
    raise exception 'rowbell: the type % has a schema but no example', quote_literal(type)
      using errcode = 'object_not_in_prerequisite_state', hint = 'Give it one where it is declared.';
  end if;
  event.seq := 0;
  event.occurred_at := now();
  event.scope := target.scope;
  subject := rowbell.example_subject(type, sample.is_row, sample.example);
  is_body := sample.is_row and rowbell.format_needs_values(target.settings);
  data := case when is_body then rowbell.format_body(target, event, sample.example, null, 1) || '{"test": true}'
               else coalesce(sample.example, '{}') end::text;
  backfill_table := case sample.kind when 'backfill' then sample.example ->> 'table' end;
  row_version := case when sample.kind in ('row', 'backfill') then sample.example ->> 'version' end;
  return next;
end $$;
