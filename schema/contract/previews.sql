-- Shows the body that an event would have, and sends nothing.

-- Returns a subscription with `template` in place of its own format, after checking the template's paths. Without a
-- template it is that of body_target.
create or replace function rowbell.preview_target(caller name, target rowbell.subscriptions, type text, template text)
returns rowbell.subscriptions
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  called constant text := 'rowbell.preview_body';
begin
  if template is not null then
    target.settings := rowbell.template_settings(
      called, null, coalesce(target.settings, '{}') - '{bodies,format,scope_in_body}'::text[]
                    || jsonb_build_object('body', rowbell.trimmed(template)));
    perform rowbell.templates_check(called, caller, target, case
      when target.id is null or type ^@ 'rowbell.backfill.' then array[type] end);
    target.settings := target.settings || jsonb_build_object(
      'bodies', jsonb_build_object('rowbell.backfill.done', target.settings -> 'body'));
    return target;
  end if;
  return rowbell.body_target(caller, target, type);
end $$;

-- PUBLIC for subscribe, operator.
-- Returns the body that a webhook or broker would send now: for the stored event `seq`, which has gone to it, or else
-- for the example of a type. `template` is used instead of its own format, and is not stored. Without a subscription,
-- the example has all columns that its table includes.
create or replace function rowbell.preview_body(
  subscription text default null, type text default null, seq bigint default null, template text default null,
  ticket text default rowbell.caller_ticket())
returns text
language plpgsql security definer set search_path = pg_catalog, pg_temp set jit = off as $$
#variable_conflict use_variable
declare
  called constant text := 'rowbell.preview_body';
  caller constant name := rowbell.caller_of(ticket);
  target rowbell.subscriptions := rowbell.contract_target(caller, subscription);
  event  rowbell.events;
  shown  record;
begin
  perform rowbell.refuse(called, case
    when target.kind = 'worker' then format('%s is a worker, which gets no body', subscription)
    when type is not null and seq is not null then 'give a type or an event, not both'
    when subscription is null and seq is not null then 'a stored event needs a subscription that it has gone to'
    when subscription is null and type is null then 'give a subscription or a type' end);
  if seq is null then
    type := coalesce(type, (select min(t.type) from rowbell.contract_types(caller, target, null) t
                             where t.kind <> 'backfill' and t.type <> 'rowbell.test'), 'rowbell.test');
    event := rowbell.sample_event(caller, target, type);
  else
    select t.type into type from rowbell.events e join rowbell.event_types t on t.id = e.type_id
     where e.seq = seq and target.id = any (e.fanout);
  end if;
  target := rowbell.preview_target(caller, target, type, template);
  if seq is null then
    select b.body, b.problem into shown from rowbell.body_text(target, event, 1, is_marked => false) b;
  else
    select b.body, b.hidden as problem into shown from rowbell.body_shown(caller, target, seq, null) b;
  end if;
  perform rowbell.refuse(called, shown.problem);
  if event.data @> '{"kind": "declared"}' and event.data -> 'example' = '{}' then
    raise warning '%: the type % has no example, so its data is empty: declare it with --example, or preview an event',
      called, type;
  end if;
  return shown.body;
end $$;

-- INTERNAL for operator.
-- Returns the body for a row of rowbell.object_preview, which the caller has read with its own rights. The first three
-- arguments are those of preview_body.
create or replace function rowbell.preview_object_body(
  subscription text, type text, template text, scope text, data jsonb, ticket text default rowbell.caller_ticket())
returns text
language plpgsql security definer set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  called constant text := 'rowbell.preview_body';
  caller constant name := rowbell.caller_of(ticket);
  target constant rowbell.subscriptions := rowbell.contract_target(caller, subscription);
  event  rowbell.events := rowbell.sample_event(caller, target, type, case target.settings ->> 'numbers'
    when 'strings' then rowbell.document_numbers_as_strings(data) else data end);
  shown  record;
begin
  perform rowbell.refuse(called, case
    when target.kind = 'worker' then format('%s is a worker, which gets no body', subscription)
    when target.scope is not null and (rowbell.scope_tenant(scope) in (target.scope, '*')) is not true
      then format('%s gets only the scope %L, and the row has the scope %L', subscription, target.scope, scope) end);
  event.scope := scope;
  event.subject := format('%s/%s', (rowbell.object_type_named(type)).source ->> 'from', data ->> 'key');
  shown := rowbell.body_text(rowbell.preview_target(caller, target, type, template), event, 1, is_marked => false);
  perform rowbell.refuse(called, shown.problem);
  return shown.body;
end $$;
