-- The one function that the portal calls. The token is its credential, so every role may execute it, and the portal's
-- login needs no right. portal/openapi.json describes the operations.

-- Returns the rules of an operation: its status, the function that the link's owner must be allowed to call, the
-- option that limits it (NULL if it only reads), and the members of its body. For an operation that reads, these
-- members are the parameters of its query.
create or replace function rowbell.portal_operation(operation text)
returns table (status int, needs text, of_endpoint boolean, quota text, shape jsonb)
language sql stable
begin atomic
  select o.status, 'rowbell.' || o.needs, o.of_endpoint, o.quota || '_per_hour', o.shape
    from (values
      ('get_session',     200, 'portal_link',         false, null,      null),
      ('list_types',      200, 'portal_link',         false, null,      null),
      ('list_events',     200, 'attempt_log',         false, null,
       '{"cursor": "string", "limit": "string", "search": "string", "type": "string", "since": "string",
         "until": "string"}'),
      ('get_event',       200, 'attempt_log',         false, null,      '{"event": "string"}'),
      ('list_endpoints',  200, 'portal_link',         false, null,      null),
      ('get_endpoint',    200, 'portal_link',         true,  null,      null),
      ('list_attempts',   200, 'attempt_log',         true,  null,
       '{"cursor": "string", "limit": "string", "failed": "string", "event": "string", "batch": "string",
         "type": "string", "subject": "string", "since": "string", "until": "string"}'),
      ('get_history',     200, 'attempt_log',         true,  null,      '{"period": "string"}'),
      ('get_attempt',     200, 'attempt_log',         true,  null,      null),
      ('add_endpoint',    201, 'add_webhook',         false, 'changes', rowbell.endpoint_shape()),
      ('change_endpoint', 200, 'set_webhook',         true,  'changes',
       rowbell.endpoint_shape() || '{"state": "string", "allow_new_secret": "boolean", "add_headers": "object",
                                      "remove_headers": "array"}'),
      ('remove_endpoint', 204, 'remove_subscription', true,  'changes', '{}'),
      ('rotate_secret',   200, 'rotate_secret',       true,  'changes', '{"grace_seconds": "number"}'),
      ('send_test',       202, 'retry_job',           true,  'tests',   '{"type": "string"}'),
      ('retry_attempt',   202, 'retry_job',           true,  'retries', '{}'),
      ('replay',          202, 'replay',              true,  'replays',
       '{"since": "string", "until": "string", "again": "boolean", "dry_run": "boolean", "cursor": "string"}'))
      as o (name, status, needs, of_endpoint, quota, shape)
   where o.name = operation;
end;

-- Returns the endpoint with this id, or ends the request. Another customer's endpoint is one that does not exist.
-- change: locks it, so that it stays this customer's until the commit.
create or replace function rowbell.endpoint_require(link rowbell.portal_links, id text, change boolean)
returns rowbell.subscriptions
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  endpoint rowbell.subscriptions;
begin
  if change then
    perform rowbell.subscription_find(link.owner, s.name, change)
       from rowbell.endpoints_of(link) s where s.name = endpoint_require.id;
  end if;
  select * into endpoint from rowbell.endpoints_of(link) s where s.name = endpoint_require.id;
  if not found then
    perform rowbell.portal_refuse('not_found', 'There is no such endpoint.');
  end if;
  return endpoint;
end $$;

-- Carries out an operation, and returns its answer.
create or replace function rowbell.portal_perform(
  link rowbell.portal_links, operation text, endpoint rowbell.subscriptions, parameters jsonb, given jsonb)
returns jsonb
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  -- An endpoint keeps the old name of a renamed column, but not for later tables: there it may be another column.
  if operation in ('get_attempt', 'change_endpoint', 'replay', 'rotate_secret')
     and not exists (select from jsonb_array_elements_text(nullif(given -> 'types', 'null') - endpoint.types) as added
                      where rowbell.pattern_spans_tables(added)) then
    link.columns := link.columns || rowbell.offer_other_names(link, rowbell.values_columns(endpoint) || case operation
      when 'get_attempt' then endpoint.once_included
      when 'change_endpoint' then rowbell.template_columns(endpoint.settings) end);
  end if;
  case operation
  when 'get_session' then return rowbell.portal_session(rowbell.offer_narrowed(link));
  when 'list_types' then return rowbell.portal_types(rowbell.offer_narrowed(link));
  when 'list_events' then return rowbell.portal_events(link, parameters);
  when 'get_event' then return rowbell.portal_event(link, parameters ->> 'event');
  when 'list_endpoints' then
    return jsonb_build_object(
      'data', array(select rowbell.endpoint_json(s.id) from rowbell.endpoints_of(link) s order by s.id));
  when 'get_endpoint' then return rowbell.endpoint_json(endpoint.id);
  when 'list_attempts' then return rowbell.portal_attempts(link, endpoint, parameters);
  when 'get_history' then return rowbell.portal_history(endpoint.id, parameters);
  when 'get_attempt' then return rowbell.portal_attempt(link, endpoint, parameters ->> 'attempt');
  when 'add_endpoint' then return rowbell.portal_add(link, given);
  when 'change_endpoint' then return rowbell.portal_change(link, endpoint, given);
  when 'remove_endpoint' then perform rowbell.remove_subscription_as(endpoint.name, rowbell.link_ticket(link));
  when 'rotate_secret' then return rowbell.portal_rotate(link, endpoint, given);
  when 'send_test' then return rowbell.portal_test(link, endpoint, given);
  when 'retry_attempt' then return rowbell.portal_retry(link, endpoint, parameters ->> 'attempt');
  when 'replay' then return rowbell.portal_replay(link, endpoint, given);
  end case;
  return null;
end $$;

-- Checks a request against its link, and returns its answer. A customer's changes take turns, on any replica.
create or replace function rowbell.portal_answer(
  link rowbell.portal_links, operation text, parameters jsonb, body text, idempotency_key text,
  out status int, out answer jsonb)
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  rule     record;
  request  rowbell.portal_requests;
  endpoint rowbell.subscriptions;
  given    jsonb;
begin
  select * into rule from rowbell.portal_operation(operation);
  if operation = 'receive' then
    perform rowbell.portal_refuse('not_allowed', 'Poll with the key of the pull endpoint, and not with a link.');
  elsif not found then
    perform rowbell.portal_refuse('not_found', 'There is no such operation.');
  elsif rule.quota is not null and link.rights <> 'manage' then
    perform rowbell.portal_refuse('read_only', 'This link is for viewing only.');
  end if;
  perform rowbell.caller_granted(link.owner, rule.needs::regproc);
  status := rule.status;

  if rule.quota is not null then
    perform pg_advisory_xact_lock(:LOCK_CUSTOMER, hashtext(rowbell.customer_key(link)));
    request := rowbell.request_open(link, idempotency_key, array[operation, parameters::text, nullif(body, '')]);
    if request.made_at is not null then
      answer := request.answer;
      return;
    end if;
  end if;
  if rule.of_endpoint then
    endpoint := rowbell.endpoint_require(link, parameters ->> 'endpoint', rule.quota = 'changes_per_hour');
  end if;
  perform rowbell.portal_refuse('invalid', format('There is no parameter %s.', to_json(left(key, 60))), left(key, 60))
     from jsonb_object_keys(parameters - 'endpoint' - 'attempt') as key
    where (rule.quota is null and rule.shape ? key) is not true;
  if rule.quota is not null then
    given := rowbell.input_body(body, rule.shape,
                                case when operation = 'change_endpoint' then rowbell.endpoint_json(endpoint.id) end);
    request.quota := rowbell.request_quota(link, rule.quota, given ->> 'cursor');
  end if;
  answer := rowbell.portal_perform(link, operation, endpoint, parameters, given);
  perform rowbell.request_close(request, answer) where rule.quota is not null and not given @> '{"dry_run": true}';
end $$;

-- INTERNAL for everybody. Its token decides what it does.
-- Answers one request of the portal's API.
--   token         that of a link, or the key of a pull endpoint
--   parameters    those of the path and the query, as texts
--   retry_after   seconds, with the status 429 or with wait_seconds
--   customer_key  lets the portal share itself fairly; NULL if the token is not valid
--   reason        for the portal's log: why the link's owner could not do this
--   wait_seconds  a poll has found nothing, and the client waits this long for a job of the subscription `awaited`
create or replace function rowbell.portal_request(
  token text, operation text, parameters jsonb, body text, idempotency_key text)
returns table (status int, answer text, retry_after int, customer_key text, reason text,
               wait_seconds int, awaited int)
language plpgsql security definer rows 1 set search_path = pg_catalog, pg_temp set jit = off set timezone = 'UTC'
set client_min_messages = error as $$
declare
  link    rowbell.portal_links;
  polled  rowbell.subscriptions;
  problem jsonb;
  code    text;
  field   text;
  wait    text;
begin
  if token ^@ 'rbk_' then
    polled := rowbell.pull_endpoint_of(token);
    link.owner := polled.owner;
    link.customer := polled.customer;
    link.scope := polled.scope;
  else
    select * into link from rowbell.portal_links l
     where l.token_digest = rowbell.token_digest(token) and l.expires_at > clock_timestamp() and has_function_privilege(
             to_regrole(quote_ident(l.owner))::oid, 'rowbell.portal_link'::regproc::oid, 'execute');
  end if;
  if link.owner is null then
    problem := rowbell.portal_problem('invalid_token', 'This link has expired, or is not valid. Ask for a new one.');
  else
    -- A customer's pollers have a turn and a rate apart from its page.
    customer_key := rowbell.customer_key(link) || case when polled.id is null then '' else '/pull' end;
    begin
      if polled.id is null then
        select a.status, a.answer::text into status, answer
          from rowbell.portal_answer(link, operation, parameters, body, idempotency_key) a;
      else
        select *, polled.id into status, answer, wait_seconds, retry_after, awaited
          from rowbell.pull_answer(polled, operation, parameters, body);
      end if;
    exception
      when sqlstate 'RBP00' then
        get stacked diagnostics code = pg_exception_hint, field = column_name, wait = pg_exception_detail;
        problem := rowbell.portal_problem(code, sqlerrm, field);
        retry_after := nullif(wait, '')::int;
      when insufficient_privilege or configuration_limit_exceeded or invalid_parameter_value or undefined_object then
        reason := sqlerrm;
      when object_not_in_prerequisite_state then
        if sqlstate <> '55000' then   -- the name stands for its whole class, which has the lock timeout
          raise;
        end if;
        reason := sqlerrm;
    end;
  end if;
  if reason is not null then
    problem := rowbell.portal_problem('not_allowed', 'Our settings do not allow this now. Please ask our support.');
  end if;
  if problem is not null then
    status := (problem -> 'status')::int;
    answer := problem::text;
  end if;
  return next;
end $$;
