-- The links that an application makes for its customers (docs/delivery/portal.md). A customer is a name within one
-- owner and one scope. Only the digest of a token is stored.

-- Returns the digest under which a token is stored. A token has 256 random bits, so it needs no salt.
create or replace function rowbell.token_digest(token text) returns bytea
language sql stable
return sha256(convert_to(token, 'UTF8'));

-- Returns a text that is the same for all links of a customer, and does not tell who that is.
create or replace function rowbell.customer_key(link rowbell.portal_links) returns text
language sql stable
return left(encode(sha256(convert_to(array[(link).owner::text, (link).customer, (link).scope]::text, 'UTF8')), 'hex'),
            32);

-- Returns a new ticket of the link's owner.
create or replace function rowbell.link_ticket(link rowbell.portal_links) returns text
language sql
return rowbell.ticket_of((link).owner);

-- Answers get_session.
create or replace function rowbell.portal_session(link rowbell.portal_links) returns jsonb
language sql stable
return jsonb_build_object(
  'customer', (link).customer, 'rights', (link).rights, 'expires_at', (link).expires_at, 'types', (link).types,
  'columns', (link).columns, 'bodies', (link).options -> 'bodies', 'allow_http', (link).options -> 'allow_http',
  'allow_pull', (link).options @> '{"allow_pull": true}',
  'customer_id', rowbell.customer_key(link), 'has_fixed_body', rowbell.has_own_template((link).options -> 'defaults'),
  'limits', (link).options - '{bodies,allow_http,allow_pull,private_answers,defaults}'::text[]);

-- Returns what is wrong with the name of a customer, or NULL.
create or replace function rowbell.customer_problem(customer text) returns text
language sql immutable
return case when (length(customer) between 1 and 200) is not true then 'a customer has 1 to 200 characters' end;

-- Returns the options of a link with their defaults. Raises an error for one that is unknown or out of range.
create or replace function rowbell.link_options(given jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  defaults constant jsonb :=
    '{"bodies": true, "allow_http": false, "allow_pull": false, "private_answers": false, "max_endpoints": 20,
      "tests_per_hour": 30, "replays_per_hour": 30, "retries_per_hour": 600, "changes_per_hour": 600}'::jsonb;
  rules    constant jsonb :=
    '{"boolean": {"type": "boolean"}, "number": {"type": "integer", "min": 0, "max": 10000}}'::jsonb;
begin
  given := jsonb_strip_nulls(coalesce(nullif(given, 'null'), '{}'));
  perform rowbell.refuse('rowbell.portal_link', 'options must be a JSON object') where jsonb_typeof(given) <> 'object';
  perform rowbell.refuse('rowbell.portal_link', case
            when defaults ? o.key then rowbell.option_problem(o.key, rules -> jsonb_typeof(defaults -> o.key), o.value)
            else format('there is no option %L: options are %s', left(o.key, 60),
                        (select string_agg(k, ', ' order by k)
                           from jsonb_object_keys(defaults || '{"defaults": null, "expire_after": null}') k)) end)
     from jsonb_each(given - 'defaults' - 'expire_after') o;
  return defaults || (given - 'expire_after')
         || jsonb_build_object('defaults', rowbell.link_defaults(given -> 'defaults', given -> 'expire_after'));
end $$;

-- Raises an error unless the owner may make this link. What a deploy can cause is only warned of, so that customers
-- keep their portal: an unknown type or column, or one table that the owner may not read.
create or replace function rowbell.link_check_rights(link rowbell.portal_links) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  denied text;
  problems  text[];
  problem   text;
begin
  perform rowbell.subscription_types_check(link.types, 'webhook'), rowbell.warn_unknown_types(link.types, 'webhook');
  if link.columns <> '{}' then
    select min(w.denial) filter (where w.is_denied_everywhere),
           array_agg(coalesce(w.denial, 'no table on offer includes the column ' || quote_ident(w.name)))
      into denied, problems
      from (select wanted as name, min(c.denied) as denial, bool_and(c.denied is not null) as is_denied_everywhere
              from unnest(link.columns) as wanted left join rowbell.offer_columns(link) c on c.name = wanted
             group by wanted having count(c.name) = 0 or count(c.denied) > 0) w;
  end if;
  if not has_function_privilege(link.owner, 'rowbell.portal_link'::regproc::oid, 'execute') then
    denied := format('role %I may not make links: grant it rowbell_subscribe, or this function', link.owner);
  elsif link.options -> 'private_answers' = 'true' and not rowbell.is_operator(link.owner) then
    denied := 'private_answers needs an owner who is an operator';
  end if;
  if denied is not null then
    raise exception 'rowbell.portal_link: %', denied using errcode = 'insufficient_privilege';
  end if;
  perform rowbell.objects_require_open('rowbell.portal_link', rowbell.offer_webhook(link));
  problems := problems || array(select format('type %s has no scope, so no customer gets its events', o.type)
                            from rowbell.subscribed_objects(rowbell.offer_webhook(link)) o
                           where not o.in_scope and '*' <> all (link.types));
  foreach problem in array problems || array(
      select format('table %s has no scope, so no customer gets its changes', p.name) from rowbell.published p
       where (p.scope, p.tenant) is null
         and p.name in (select substring(offered, '^(.*)[.](?:[*]|create|update|delete)$')
                          from unnest(link.types) as offered)) loop
    raise warning 'rowbell.portal_link: %', problem;
  end loop;
end $$;

-- Warns if the customer's endpoints belong to another role of the team, as after a deploy with a new login.
create or replace function rowbell.link_warn_of_owner(link rowbell.portal_links) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  other name;
begin
  for other in
      select distinct s.owner from rowbell.subscriptions s
       where s.customer = link.customer and s.scope = link.scope and s.owner <> link.owner loop
    if other = any (rowbell.team_of(link.owner)) then
      raise warning 'rowbell.portal_link: this link does not show the endpoints that the customer has under role %',
        quote_ident(other) using hint = 'Always give the same owner, or move them with rowbell.reassign_owned.';
    end if;
  end loop;
end $$;

-- PUBLIC for subscribe, operator.
-- Makes a link to the portal at `url`, for one customer. The link offers the events of one scope (by default the
-- customer's name) that match `types`, and the values of the columns `include`. rights: manage or view.
create or replace function rowbell.portal_link(
  url text, customer text, types text[], scope text default null, include text[] default '{}',
  rights text default 'manage', expires_in interval default '1 hour', owner name default null,
  options jsonb default '{}', ticket text default rowbell.caller_ticket())
returns table (link text, token text, id uuid, expires_at timestamptz)
language plpgsql security definer rows 1 set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  called constant text := 'rowbell.portal_link';
  caller constant name := rowbell.caller_of(ticket);
  made   rowbell.portal_links;
  offer  rowbell.portal_links;
begin
  url := rowbell.trimmed(url);
  rights := lower(rowbell.trimmed(rights) collate "C");
  perform rowbell.refuse(called, coalesce(
    'url must be the address of the portal, but ' || rowbell.url_problem(url),
    rowbell.customer_problem(customer),
    case when strpos(url, '?') > 0 then 'url must be the address of the portal, without a query'
         when (rights in ('manage', 'view')) is not true then 'rights must be manage or view'
         when (expires_in > '0' and expires_in <= '30 days') is not true
           then 'expires_in must be above 0, and at most 30 days'
         when include <> '{}' then rowbell.option_problem('include', '{"type": "names"}', to_jsonb(include)) end));
  perform rowbell.subscription_patterns_check(types);

  token := 'rbp_' || encode(rowbell.random_key(), 'hex');
  link := rtrim(url, '/') || '/#token=' || token;
  id := gen_random_uuid();
  expires_at := clock_timestamp() + expires_in;
  made := (rowbell.token_digest(token), id, coalesce(owner, caller), customer,
           rowbell.scope_named(coalesce(scope, customer)), array(select unnest(types)), coalesce(include, '{}'), rights,
           rowbell.link_options(options), expires_at);
  perform rowbell.acts_as_check(called, caller, made.owner, 'the customer will subscribe');
  offer := rowbell.offer_narrowed(made);
  perform rowbell.link_check_rights(offer);
  perform rowbell.link_check_body(offer);
  perform rowbell.link_warn_of_owner(made);
  perform rowbell.scope_mix_refuse('the link to the portal',
                                   rowbell.scope_mix(rowbell.link_scoped_tables(made.types)));
  insert into rowbell.portal_links values (made.*);
  return next;
end $$;

-- PUBLIC for subscribe, operator.
-- Revokes the links of a customer, or only the one with this id, and returns their number. The endpoints stay.
create or replace function rowbell.revoke_portal_links(
  customer text, id uuid default null, ticket text default rowbell.caller_ticket())
returns int
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_variable
declare
  caller  constant name := rowbell.caller_of(ticket);
  revoked int;
begin
  perform rowbell.refuse('rowbell.revoke_portal_links', rowbell.customer_problem(customer));
  -- Expired links are left to the housekeeper, so that the application never waits for it.
  delete from rowbell.portal_links l
   where l.customer = customer and (id is null or l.id = id) and l.expires_at > clock_timestamp()
     and rowbell.may_manage(caller, l.owner);
  get diagnostics revoked = row_count;
  return revoked;
end $$;

-- PUBLIC for subscribe, operator.
-- Gives one of the caller's webhooks to a customer, or takes it back (NULL). Returns false if there is no such
-- subscription.
create or replace function rowbell.set_subscription_customer(
  name text, customer text, ticket text default rowbell.caller_ticket())
returns boolean
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_variable
declare
  called constant text := 'rowbell.set_subscription_customer';
  caller constant name := rowbell.caller_of(ticket);
  target constant rowbell.subscriptions := rowbell.subscription_find(caller, name, change => true);
begin
  if target.id is null or target.customer is not distinct from customer then
    return target.id is not null;
  elsif target.kind = 'pull' then
    perform rowbell.refuse(called, format('%s is a pull endpoint, and its customer has its key: remove it', name));
  elsif customer is not null then
    perform rowbell.acts_as_check(called, caller, target.owner, 'the customer will see its deliveries');
    perform rowbell.refuse(called, case when target.kind <> 'webhook' or target.scope is null
                                        then format('%s is not a webhook with a scope', name)
                                        else coalesce(rowbell.customer_problem(customer),
                                                      rowbell.customer_deadline_problem(target.settings)) end);
    delete from rowbell.managed m where m.subscription_id = target.id;   -- or its file would prune it
  end if;
  update rowbell.subscriptions s set customer = customer, description = null where s.id = target.id;
  perform rowbell.endpoint_attempts_restart(target);
  return true;
end $$;
