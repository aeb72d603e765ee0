-- Adds and changes webhooks.

-- PUBLIC
-- Adds a webhook that the caller owns. Returns the secret, which is never shown again, or NULL if the options supplied it. `scope`
-- selects one scope and `all_scopes` selects all (see rowbell.subscription_scope). `options` takes the settings in docs/reference/settings.md,
-- and ordered and backfill (booleans), condition (a jsonpath on the event's data) and secret (whsec_... or plain:...). Sealed values need an existing
-- subscription: pass them to rotate_secret or set_webhook (client_key) afterwards.
create or replace function rowbell.add_webhook(name text, url text, types text[], scope text default null,
                                              options jsonb default '{}', all_scopes boolean default false)
returns table (subscription_id int, secret text)
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  answer jsonb;
begin
  insert into rowbell.calls (name, arguments)
    values ('add_webhook', jsonb_build_object('name', name, 'url', url, 'types', types, 'scope', scope, 'options', options,
                                              'all_scopes', all_scopes)) returning result into answer;
  subscription_id := (answer ->> 'subscription_id')::int;
  secret := answer ->> 'secret';
  return next;
end $$;

create or replace function rowbell.add_webhook_as(caller name, arguments jsonb) returns jsonb
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  name     constant text := arguments ->> 'name';
  types    constant text[] := rowbell.call_texts(arguments, 'types');
  options  jsonb := coalesce(nullif(arguments -> 'options', 'null'), '{}');
  settings jsonb;
  problem  text;
  secret   text;
  added    int;
begin
  if jsonb_typeof(options) <> 'object' then
    raise exception 'rowbell.add_webhook: options must be a JSON object' using errcode = 'invalid_parameter_value';
  end if;
  options := rowbell.options_read(jsonb_strip_nulls(options));
  settings := options - '{ordered,condition,secret,backfill}'::text[] || jsonb_strip_nulls(jsonb_build_object('url', rowbell.trimmed(arguments ->> 'url')));
  problem := case
    when options ? 'url' then 'there is no option ''url'': it is an argument'
    when jsonb_typeof(options -> 'ordered') <> 'boolean' then 'ordered must be true or false'
    when options ->> 'secret' like 'sealed:%' then 'a sealed secret is given to rotate_secret, sealed for the subscription (rowbell.seal_place)'
    when options ? 'client_key' then 'client_key is given to set_webhook, sealed for the subscription (rowbell.seal_place)'
    when options ? 'secret' then rowbell.secret_problem(options ->> 'secret', coalesce(options ->> 'signature', 'standard')) end;
  problem := coalesce(problem, rowbell.webhook_settings_problem(settings));
  if problem is not null then
    raise exception 'rowbell.add_webhook: %', problem using errcode = 'invalid_parameter_value';
  end if;
  perform rowbell.subscription_types_check(types, 'webhook');
  perform rowbell.owner_limit_check(caller);
  secret := case when not options ? 'secret' then rowbell.new_secret() end;
  insert into rowbell.subscriptions as s (name, kind, types, scope, condition, ordered, settings, secrets, owner)
    values (name, 'webhook', types, rowbell.subscription_scope(caller, arguments ->> 'scope', (arguments ->> 'all_scopes')::boolean),
            rowbell.condition_check(options ->> 'condition'), coalesce((options ->> 'ordered')::boolean, false), settings,
            array[coalesce(options ->> 'secret', 'plain:' || secret)], caller)
    returning s.id into added;
  insert into rowbell.subscription_state (subscription_id) values (added);
  perform rowbell.values_check(caller, null, added);
  perform rowbell.backfill_start(caller, added, null, null) where rowbell.backfill_wanted(options);
  return jsonb_build_object('subscription_id', added, 'secret', secret);
exception
  when unique_violation then
    raise exception 'rowbell.add_webhook: there is a subscription named % already', quote_literal(name)
      using errcode = 'duplicate_object';
  when check_violation then
    raise exception 'rowbell.add_webhook: % cannot be a name: letters, digits, . _ -, at most 100', coalesce(quote_literal(left(name, 200)), 'NULL')
      using errcode = 'invalid_parameter_value';
end $$;

-- PUBLIC
-- Changes one of the caller's webhooks. Takes the options of add_webhook except secret and backfill, and url, types (array), scope, all_scopes,
-- add_headers and remove_headers (headers.sql). A null value restores the default. The change applies to deliveries that begin after the commit. Returns false if the caller has no
-- such webhook.
create or replace function rowbell.set_webhook(name text, changes jsonb) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  answer jsonb;
begin
  insert into rowbell.calls (name, arguments)
    values ('set_webhook', jsonb_build_object('name', name, 'changes', changes)) returning result into answer;
  return answer::boolean;
end $$;

create or replace function rowbell.set_webhook_as(caller name, arguments jsonb) returns jsonb
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  changes      constant jsonb := rowbell.options_read(arguments -> 'changes');
  found_row    rowbell.subscriptions;
  new_types    text[];
  new_scope    text;
  new_settings jsonb;
  problem      text;
  dropped      text;
begin
  if jsonb_typeof(changes) is distinct from 'object' then
    raise exception 'rowbell.set_webhook: changes must be a JSON object' using errcode = 'invalid_parameter_value';
  end if;
  found_row := rowbell.subscription_find(caller, arguments ->> 'name', true);
  if found_row.kind is distinct from 'webhook' then
    return to_jsonb(false);
  end if;
  new_types := found_row.types;
  new_scope := found_row.scope;
  new_settings := jsonb_strip_nulls(found_row.settings || (changes - '{types,scope,all_scopes,ordered,condition,add_headers,remove_headers}'::text[])
                                    || jsonb_build_object('headers', rowbell.headers_changed(found_row.settings -> 'headers', changes)));
  problem := case
    when changes ? 'secret' then 'a secret is changed by rotate_secret'
    when changes ? 'types' and jsonb_typeof(changes -> 'types') <> 'array' then 'types must be an array of texts'
    when changes ? 'scope' and jsonb_typeof(changes -> 'scope') not in ('string', 'null') then 'scope must be a text'
    when changes ? 'all_scopes' and changes -> 'all_scopes' <> 'true' then 'all_scopes must be true: name the scope instead'
    when changes ? 'ordered' and jsonb_typeof(changes -> 'ordered') not in ('boolean', 'null') then 'ordered must be true or false' end;
  if problem is null and changes ? 'types' then
    new_types := rowbell.call_texts(changes, 'types');
    perform rowbell.subscription_types_check(new_types, 'webhook');
  end if;
  if problem is null and changes ?| '{scope,all_scopes}' then
    new_scope := rowbell.subscription_scope(caller, changes ->> 'scope', (changes ->> 'all_scopes')::boolean);
  end if;
  problem := coalesce(problem, rowbell.given_form_problem(changes ->> 'client_key'), rowbell.webhook_settings_problem(new_settings),
                      rowbell.redirect_problem(found_row.settings, new_settings, changes));
  -- The existing secrets may have been made for another signature style.
  if problem is null and coalesce(new_settings ->> 'signature', 'standard') = 'standard' then
    select rowbell.secret_problem(form, 'standard') into problem
      from unnest(found_row.secrets) as stored, regexp_replace(stored, '^until=[0-9]+;', '') as form
     where rowbell.secret_problem(form, 'standard') is not null limit 1;
  end if;
  if problem is not null then
    raise exception 'rowbell.set_webhook: %', problem using errcode = 'invalid_parameter_value';
  end if;
  select string_agg(k, ', ' order by k) into dropped from jsonb_object_keys(found_row.settings -> 'statuses') k
   where not new_settings -> 'statuses' ? k;
  if dropped is not null then
    raise warning 'rowbell.set_webhook: the new statuses replace all others, so these have their default meaning again: %', dropped;
  end if;
  update rowbell.subscriptions s
     set types = new_types, scope = new_scope,
         condition = case when changes ? 'condition' then rowbell.condition_check(changes ->> 'condition') else s.condition end,
         ordered = case when changes ? 'ordered' then coalesce((changes ->> 'ordered')::boolean, false) else s.ordered end,
         settings = new_settings
   where s.id = found_row.id;
  perform rowbell.values_check(caller, found_row, found_row.id);
  return to_jsonb(true);
end $$;
