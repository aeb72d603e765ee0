-- Who decides the options of an endpoint. The customer sets some. A link gives defaults for the others, such as a
-- template or a signature, to each new endpoint.

-- Returns what a customer may set, for rowbell.input_body. All but `description` and `kind`
-- are options of a webhook.
create or replace function rowbell.endpoint_shape() returns jsonb
language sql immutable
return '{"description": "string", "kind": "string", "url": "string", "types": "array", "include": "array",
         "condition": "string", "headers": "object", "ordered": "boolean", "batch_size": "number",
         "oauth_token_url": "string", "oauth_client_id": "string", "oauth_client_secret": "string",
         "oauth_scope": "string", "oauth_audience": "string", "oauth_credentials": "string"}'::jsonb;

-- Returns the link's option expire_after in milliseconds. Raises an error if it is invalid.
create or replace function rowbell.link_expiry_ms(given jsonb) returns bigint
language plpgsql stable strict set search_path = pg_catalog, pg_temp as $$
declare
  rule constant jsonb := rowbell.option_rules() #> '{webhook,expire_after_ms}';
  ms   numeric;
begin
  begin
    ms := round(extract(epoch from (given #>> '{}')::interval) * 1000);
  exception when data_exception then
    ms := null;
  end;
  perform rowbell.refuse('rowbell.portal_link',
                         'expire_after must be a time from 1 minute to 365 days with its unit, such as "7 days"')
    where given::text !~ '^".*[A-Za-z:]' or not rowbell.option_is_in_range(rule, coalesce(to_jsonb(ms), 'null'));
  return ms;
end $$;

-- Returns the options that can be defaults: those of a webhook that hold no secret, and that neither the customer nor
-- the link itself decides.
create or replace function rowbell.link_default_keys() returns text[]
language sql immutable
return array(
  select o.key from rowbell.option_table() o
   where 'webhook' = any (o.kinds) and not o.rule -> 'traits' ?| '{no_setting,secret,hidden,set_only,transient}'
     and not rowbell.endpoint_shape() ? o.key and not o.rule ? 'part_of' and o.key not in ('allow_http', 'keep_answers')
   order by 1);

-- Returns a link's options `defaults` and `expire_after` as the settings of a webhook. Raises an error for a wrong one.
create or replace function rowbell.link_defaults(given jsonb, expire_after jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  called   constant text := 'rowbell.portal_link: defaults';
  settings jsonb := coalesce(given, '{}');
begin
  perform rowbell.refuse('rowbell.portal_link', case
    when jsonb_typeof(settings) <> 'object' then 'defaults must be a JSON object'
    when settings ? 'expire_after_ms' and expire_after is not null
      then 'give expire_after or the default expire_after_ms, not both'
    when settings ?& '{headers,fixed_headers}' then 'give the default headers or fixed_headers, not both' end);
  -- An endpoint's option `headers` is its customer's, so those of a link are kept apart.
  if settings ? 'headers' then
    settings := settings - 'headers' || jsonb_build_object('fixed_headers', settings -> 'headers');
  end if;
  settings := rowbell.options_read(settings);
  perform rowbell.refuse(called, case
            when o.key = any (rowbell.link_default_keys())
              then rowbell.option_problem(o.key, rowbell.option_rules() -> 'webhook' -> o.key, o.value)
            else format('%L cannot be a default: these can: %s', left(o.key, 60),
                        array_to_string(rowbell.link_default_keys(), ', ')) end)
     from jsonb_each(settings) o;
  if settings <> '{}' then
    settings := rowbell.template_settings(called, null, settings);
    perform rowbell.subscription_patterns_check(array(select jsonb_object_keys(settings -> 'bodies')))
      where settings ? 'bodies';
    perform rowbell.signature_check(called, settings);
    perform rowbell.refuse(called, rowbell.customer_deadline_problem(settings));
  end if;
  return settings || jsonb_strip_nulls(jsonb_build_object('expire_after_ms', rowbell.link_expiry_ms(expire_after)));
end $$;

-- Raises an error unless the link offers what its body is made of. Templates are checked here, against the whole offer,
-- and not for each endpoint: a customer may choose only types that lack one of their paths.
create or replace function rowbell.link_check_body(link rowbell.portal_links) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  called constant text := 'rowbell.portal_link: defaults';
  offer  constant rowbell.subscriptions := rowbell.offer_webhook(link);
  unsent text;
begin
  perform rowbell.refuse(called, format('the format %s carries row values: offer their columns with include',
                                        offer.settings ->> 'format'))
    where rowbell.format_needs_values(offer.settings) and link.columns = '{}';
  perform rowbell.templates_check(called, link.owner, offer, null) where rowbell.has_own_template(offer.settings);
  -- A deploy can cause these: see link_check_rights.
  for unsent in select rowbell.template_delete_problems(offer) where offer.settings ?| '{body,bodies}' loop
    raise warning '%: %', called, unsent;
  end loop;
  perform rowbell.following_warn('rowbell.portal_link', offer);
end $$;

-- Returns the templates that an endpoint needs for the types that it gains, so that they arrive as the link shows them.
-- The link's `bodies` always count. Its `body` only fills the gaps of an endpoint that has templates, and so does the
-- body of a type if the endpoint does not follow those.
create or replace function rowbell.bodies_of_added_types(
  link rowbell.portal_links, was rowbell.subscriptions, types text[])
returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  offer  constant rowbell.subscriptions := rowbell.offer_webhook(link);
  wanted rowbell.subscriptions := was;
begin
  if was.settings ->> 'format' <> 'rowbell' or was.settings -> 'scope_in_body' = 'true' then
    return null;
  end if;
  wanted.types := types;
  return (
    select jsonb_object_agg(t.type, offered)
      from rowbell.event_types t cross join rowbell.template_of(offer, t.type) as offered
     cross join rowbell.template_own(was.settings, t.type) as own
     where rowbell.route_wanted(wanted, t) and not rowbell.route_wanted(was, t) and not t.type ^@ 'rowbell.'
       and offered is not null and offered is distinct from own
       and (rowbell.template_key(offer.settings -> 'bodies', t.type) is not null
            or own is null and rowbell.has_own_template(was.settings)
               and (offer.settings ? 'body' or not rowbell.follows_types(was))));
end $$;

-- Returns a customer's changes with the link's defaults, if the endpoint is new, or with its templates for added types.
-- A template decides what a body has, so an endpoint with one includes all columns that the link offers for its types.
create or replace function rowbell.changes_with_defaults(
  link rowbell.portal_links, was rowbell.subscriptions, changes jsonb)
returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  defaults constant jsonb := coalesce(link.options -> 'defaults', '{}');
  chosen   constant jsonb :=
    coalesce(nullif(changes -> 'include', 'null'), '[]') || coalesce(was.settings -> 'include', '[]');
  types    constant jsonb := coalesce(changes -> 'types', to_jsonb(was.types));
  added    jsonb;
  included jsonb;
begin
  if was.id is null then
    changes := defaults || changes || jsonb_build_object('scope', link.scope, 'keep_answers', true);
  elsif changes ? 'types' then
    added := rowbell.bodies_of_added_types(link, was, rowbell.call_texts(rowbell.options_read(changes), 'types'));
    changes := changes || jsonb_strip_nulls(jsonb_build_object(
      'bodies', coalesce(was.settings -> 'bodies', '{}') || added));
  end if;
  if rowbell.has_own_template(coalesce(was.settings, '{}') || changes) and changes ?| '{types,include}' then
    link.types := array(select jsonb_array_elements_text(types));
    -- What is not on offer stays, so that offer_check refuses the change. The template may read it.
    included := (select jsonb_agg(name order by name) from (
                   select to_jsonb(c.name) from rowbell.offer_columns(link) c
                   union
                   select jsonb_array_elements(chosen - link.columns)
                   union
                   select to_jsonb(unnest(rowbell.offer_other_names(link, rowbell.template_columns(was.settings))))
                 ) as c (name));
    changes := changes || jsonb_build_object('include', included);
  end if;
  return changes;
end $$;
