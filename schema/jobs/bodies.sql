-- Shows what a job has sent (docs/operations/deliveries.md). Bodies are not stored: they are made again from the event,
-- its values and the subscription's present options.

-- Returns all that a body takes from its subscription.
create or replace function rowbell.body_inputs(target rowbell.subscriptions) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return jsonb_build_array(
    array(select nullif(target.settings -> key, 'false') from unnest(rowbell.option_keys('body')) as key order by key),
    target.settings ? 'batch_size',
    case when target.settings ? 'include' then target.owner end,
    case when rowbell.follows_types(target) and exists (
           select from rowbell.types_with_body() t where target.owner = any (t.roles))
         then target.owner end,
    case when concat(target.settings -> 'body', target.settings -> 'bodies', (
                select string_agg(t.body, '') from rowbell.types_with_body() t
                 where target.owner = any (t.roles) and rowbell.follows_types(target)))
              ~ '[{][{] *endpoint'
         then jsonb_build_array(target.name, rowbell.url_visible(target.settings)) end,
    case when (rowbell.format_of(target.settings)).shows_subscription
         then jsonb_build_array(target.name, target.settings -> 'retry') end);
end $$;

-- Notes when the bodies of a subscription change, and which columns the earlier ones had.
create or replace function rowbell.body_note_change() returns trigger
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if rowbell.body_inputs(old) <> rowbell.body_inputs(new) then
    new.body_changed_at := clock_timestamp();
    new.once_included := array(
      select distinct unnest(old.once_included || rowbell.call_texts(old.settings, 'include')) order by 1);
  end if;
  return new;
end $$;

create or replace trigger body_of_subscription before update of name, owner, settings on rowbell.subscriptions
  for each row execute function rowbell.body_note_change();

-- Returns the body that has this content. It fills the format's envelope as common/webhook/webhook_body.c does.
--   is_whole   the content is a body already, as that of a template is
--   is_sample  the envelope says that it is a test
create or replace function rowbell.body_around(
  target rowbell.subscriptions, event rowbell.events, type_name text, content text, is_whole boolean, traceparent text,
  is_sample boolean default false)
returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  form      constant record := rowbell.format_of(target.settings);
  tenant    constant text := rowbell.scope_tenant(event.scope);
  has_scope constant boolean := target.settings @> '{"scope_in_body": true}';
  body      text := content;
begin
  if is_whole is not true and (has_scope or not form.is_bare) then
    select '{' || string_agg(format('"%s":%s', m.name, case m.fact when '$data' then content else value::text end), ','
                             order by m.place) || '}' into body
      from jsonb_build_object(
             '$id', rowbell.event_id(event.occurred_at, event.seq), '$type', type_name, '$subject', event.subject,
             '$time', to_char(rowbell.event_time(event) at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'),
             '$traceparent', traceparent, '$source', rowbell.source(), '$test', true, '$scope', tenant) as facts,
           json_each_text(form.envelope) with ordinality as m (name, fact, place),
           coalesce(facts -> m.fact, to_jsonb(m.fact)) as value
     where (m.fact <> '$test' or is_sample) and not (form.omits_empty and value in ('null', '""'));
  end if;
  return case when has_scope and (is_whole or form.envelope -> 'scope' is null)
                   and (tenant is not null or not form.omits_empty)
              then format('%s,"scope":%s}', left(body, -1), coalesce(to_json(tenant), 'null')) else body end;
end $$;

-- Returns the body of an attempt of a webhook or a broker, or the problem that keeps it from being sent. The values,
-- and the formats that are made of them, come from the function that claims call.
-- is_marked: a made-up event says that it is a test.
create or replace function rowbell.body_text(
  target rowbell.subscriptions, event rowbell.events, attempt int, is_marked boolean default true,
  out body text, out problem text)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  type_name   text := (select t.type from rowbell.event_types t where t.id = event.type_id);
  is_whole    boolean;
  is_sample   boolean := false;
  traceparent text;
begin
  body := coalesce(event.data::text, '{}');
  if type_name = 'rowbell.test' then
    select t.type, t.data, t.is_body, t.is_sample and is_marked, t.problem
      into type_name, body, is_whole, is_sample, problem from rowbell.test_content(target, event, attempt, is_marked) t;
  elsif target.settings ? 'include' or target.settings -> 'context' = 'true' or rowbell.may_have_document(event)
        or rowbell.has_own_template(target.settings) or rowbell.template_of(target, type_name) is not null then
    select v.data, v.is_body, v.traceparent, v.denied into body, is_whole, traceparent, problem
      from rowbell.values_formatted(array[target], array[target.id], array[event.seq], array[attempt]) v;
  elsif event.op is not null then
    body := format('{"table":%s,"key":%s,"op":"%s"}',
                   to_json(rowbell.event_table(type_name, event.op)), to_json(coalesce(event.key, '')), event.op);
  end if;
  body := rowbell.body_around(target, event, type_name, body, is_whole, traceparent, is_sample);
end $$;

-- Tells a role which right it lacks for some row values, and what to do.
create or replace function rowbell.values_refusal(reader name, relation oid, columns text[]) returns text
language sql stable set search_path = pg_catalog, pg_temp
return format('role %I may not read them: use a login with SELECT on table %s (%s) that row security does not restrict',
              reader, relation::regclass, array_to_string(columns, ', ', 'the whole table'));

-- True if a subscription would get all of this data also if the role owned it.
create or replace function rowbell.body_is_open(reader name, target rowbell.subscriptions, seq bigint, sent jsonb)
returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  target.owner := reader;
  target.changed_by := null;
  return exists (select from rowbell.values_delivered(target, array[body_is_open.seq]) v
                  where v.data = sent or v.data @> (sent - 'omitted'));
end $$;

-- Returns why the receiver may not have got the body that is made from `data` today, or NULL.
create or replace function rowbell.body_caveat(
  target rowbell.subscriptions, event rowbell.events, attempt rowbell.attempts, data jsonb)
returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return nullif(concat_ws('; ',
    case when attempt.started_at is null then 'the attempt is not on record, so this is what would be sent now'
         when attempt.status is null and attempt.class not in ('delivered', 'failed')
           then 'the attempt got no answer, so this may not have arrived' end,
    case when target.settings ? 'batch_size'
         then 'the subscription sends batches, so this is one element of the array in a request' end,
    -- A change is noted a little before its commit.
    case when target.body_changed_at > attempt.started_at - interval '2 seconds'
         then format('the subscription was changed or upgraded at %s UTC, so the attempt may have sent another body',
                     date_trunc('second', target.body_changed_at at time zone 'UTC')) end,
    (select format('the body of the type was changed at %s UTC, so the attempt may have sent another',
                   date_trunc('second', b.changed_at at time zone 'UTC'))
       from rowbell.event_types t join rowbell.type_bodies b on b.type = t.type
      where t.id = event.type_id and b.changed_at > attempt.started_at - interval '2 seconds'
        and target.owner = any (b.roles || t.owner)
        and rowbell.follows_types(target) and rowbell.template_own(target.settings, t.type) is null),
    case when rowbell.event_kind(event) in ('row', 'backfill') and data ? 'omitted' and attempt.started_at is not null
         then format('the values of %s are not available now, but may have been sent',
                     array_to_string(rowbell.call_texts(data, 'omitted'), ', ')) end), '');
end $$;

-- Does the work of rowbell.job_body, with the options of `target`, which need not be the stored ones.
create or replace function rowbell.body_shown(
  caller name, target rowbell.subscriptions, seq bigint, attempt int, out body text, out hidden text, out caveat text)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_variable
declare
  event  constant rowbell.events := (select e from rowbell.events e where e.seq = seq and target.id = any (e.fanout));
  cannot constant text := 'the subscription cannot have this event now: ';
  logged rowbell.attempts;
  sent   record;
begin
  if target.kind not in ('webhook', 'broker', 'worker', 'pull') then
    hidden := 'only webhooks, brokers and workers get a body';
  elsif event.seq is null then
    hidden := format('the event has not gone to %s, or was pruned with its values', target.name);
  elsif rowbell.erased_at(seq) is not null then
    hidden := 'the event was erased';
  else
    select * into sent from rowbell.values_delivered(target, array[seq]);
    if sent.denied is not null then
      hidden := cannot || sent.denied;
    elsif not (rowbell.acts_as(caller, target.owner) or rowbell.body_is_open(caller, target, seq, sent.data)) then
      hidden := 'the body has row values, and '
                || coalesce((select rowbell.sources_denied(caller, o.sources) from rowbell.event_sources(seq) o),
                            rowbell.values_refusal(caller, sent.relation,
                                                   rowbell.call_texts(target.settings, 'include')));
    else
      select * into logged from rowbell.attempts_of(seq) a
       where a.subscription_id = target.id and (a.attempt = attempt) is not false order by a.started_at desc limit 1;
      if target.kind = 'worker' then
        body := sent.data::text;
      else
        select t.body, case when t.body is null then cannot || t.problem end into body, hidden
          from rowbell.body_text(target, event, coalesce(attempt, logged.attempt, 1)) t;
      end if;
      caveat := case when hidden is null then rowbell.body_caveat(target, event, logged, sent.data) end;
    end if;
  end if;
end $$;

-- PUBLIC for subscribe, operator.
-- Returns the body that one of the caller's subscriptions sent for an event, or the data that a worker got. attempt
-- NULL means the latest. If body is NULL, `hidden` says why. `caveat` says why the receiver may have got another.
create or replace function rowbell.job_body(
  subscription text, seq bigint, attempt int default null, ticket text default rowbell.caller_ticket())
returns table (body text, hidden text, caveat text)
language plpgsql stable security definer rows 1 set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  caller constant name := rowbell.caller_of(ticket);
  target constant rowbell.subscriptions := rowbell.subscription_require(caller, subscription);
begin
  if attempt < 1 then
    raise exception 'rowbell.job_body: attempts are counted from 1' using errcode = 'invalid_parameter_value';
  end if;
  return query select * from rowbell.body_shown(caller, target, seq, attempt);
end $$;
