-- Subscriptions, for the CLI, the console and applications alike.

create or replace function rowbell.subscription_types_check(types text[], kind text) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  refused text;
begin
  if cardinality(types) is null or cardinality(types) = 0 then
    raise exception 'rowbell: a subscription needs at least one type' using errcode = 'invalid_parameter_value',
      hint = 'Types are patterns such as posts.update, posts.*, *.delete or *.';
  end if;
  -- Declaring or publishing a type checks every pattern, so their number is limited.
  if cardinality(types) > 1000 then
    raise exception 'rowbell: a subscription has at most 1000 types, not %', cardinality(types) using errcode = 'program_limit_exceeded',
      hint = 'Patterns such as posts.* stand for many types.';
  end if;
  select p into refused from unnest(types) as p
   where p is null or p !~ '^(\*|\*\.[^\s*]+|[^\s*]+\.\*|[^\s*]+)$' or length(p) > 200 limit 1;
  if found then
    raise exception 'rowbell: % is not a type pattern', coalesce(quote_literal(refused), 'NULL')
      using errcode = 'invalid_parameter_value', hint = 'Patterns are posts.update, posts.*, *.delete or *.';
  end if;
  if kind = 'webhook' then
    select t.type into refused from rowbell.event_types t where t.type = any (types) and not t.webhook limit 1;
    if found then
      raise exception 'rowbell: events of type % may not leave by webhook', quote_literal(refused)
        using errcode = 'insufficient_privilege',
              hint = format('Allow it: rowbell.publish(..., webhook => true) or select rowbell.declare_type(%L, webhook => true).', refused);
    end if;
  end if;
  perform rowbell.warn_unknown_types(types, kind);
end $$;

-- Checks settings as the dispatcher does. Returns the problem, or NULL if they are valid.
create or replace function rowbell.settings_problem(settings jsonb) returns text
language plpgsql immutable set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  -- generated from common/rules/settings.def and common/webhook
  rules constant jsonb := '{
    "url": {"type": "text"},
    "retry": {"type": "delays", "min": 0, "max": 604800000},
    "deadline_ms": {"type": "duration", "min": 100, "max": 20000},
    "connect_timeout_ms": {"type": "duration", "min": 100, "max": 20000},
    "max_in_flight": {"type": "integer", "min": 1, "max": 64},
    "rate": {"type": "rate", "min": 0.0001, "max": 100000},
    "resume_rate": {"type": "rate", "min": 0.0001, "max": 100000},
    "headers": {"type": "headers"},
    "statuses": {"type": "statuses"},
    "signature": {"type": "text", "choices": ["standard", "timestamp", "body"]},
    "ca": {"type": "certificates"},
    "client_certificate": {"type": "certificates"},
    "client_key": {"type": "sealed"},
    "allow_http": {"type": "boolean"}}';
  max_delays       constant int := 50;
  max_pem_bytes    constant int := 65536;
  max_statuses     constant int := 50;
  max_headers      constant int := 32;
  max_header_bytes constant int := 2048;
  reserved_headers constant text[] := array[
    'accept-encoding', 'connection', 'content-encoding', 'content-length', 'content-type', 'expect', 'host',
    'keep-alive', 'te', 'trailer', 'transfer-encoding', 'upgrade', 'user-agent', 'x-hub-signature-256'];
  -- end
  url     constant text := settings ->> 'url';
  setting record;
  option  text;
  header  record;
begin
  for setting in select s.key, s.value, jsonb_typeof(s.value) as json_type, s.value #>> '{}' as text, r.*
                   from jsonb_each(settings) as s
                  cross join jsonb_to_record(coalesce(rules -> s.key, '{}')) as r (type text, min numeric, max numeric, choices text[]) loop
    case coalesce(setting.type, 'unknown')
    when 'unknown' then
      return format('there is no option %L: options are %s; ordered, condition, secret', setting.key,
                    (select string_agg(k, ', ' order by k) from jsonb_object_keys(rules) as k));
    when 'boolean' then
      if setting.json_type <> 'boolean' then
        return format('%s must be true or false', setting.key);
      end if;
    when 'integer', 'duration', 'rate' then
      if (case when setting.json_type <> 'number' then true
               else setting.value::numeric not between setting.min and setting.max
                    or (setting.type <> 'rate' and setting.value::numeric % 1 <> 0) end) then
        return format('%s must be %s to %s', setting.key, setting.min, setting.max);
      end if;
    when 'delays' then
      if (case when setting.json_type <> 'array' then true
               else jsonb_array_length(setting.value) > max_delays
                    or exists (select from jsonb_array_elements(setting.value) as d
                                where case when jsonb_typeof(d) <> 'number' then true
                                           else d::numeric not between setting.min and setting.max or d::numeric % 1 <> 0 end) end) then
        return format('%s must be an array of at most %s delays, %s to %s ms', setting.key, max_delays, setting.min, setting.max);
      end if;
    when 'text' then
      if setting.json_type <> 'string' or setting.text <> all (setting.choices) then
        return format('%s must be %s', setting.key, coalesce('one of ' || array_to_string(setting.choices, ', '), 'a text'));
      end if;
    when 'certificates' then
      if setting.json_type <> 'string' or length(setting.text) > max_pem_bytes or setting.text !~ '-----BEGIN CERTIFICATE-----' then
        return format('%s must be certificates in PEM, at most %s bytes', setting.key, max_pem_bytes);
      end if;
    when 'sealed' then
      if (setting.text ~ '^sealed:[12]:[0-9a-f]{16}:[A-Za-z0-9+/]+=*$') is not true then
        return format('%s must be sealed: use rowbell subscription set, with ROWBELL_SECRET_KEY set', setting.key);
      end if;
    when 'headers', 'statuses' then
      if setting.json_type <> 'object' then
        return format('%s must be an object of texts', setting.key);
      end if;
    end case;
  end loop;

  if url ~* '^http:' and not coalesce((settings ->> 'allow_http')::boolean, false) then
    return format('%L is not https: allow it for this endpoint with the option allow_http', left(url, 200));
  end if;

  if (select count(*) from jsonb_object_keys(settings -> 'headers')) > max_headers then
    return format('headers: at most %s', max_headers);
  end if;
  -- The rule of common/webhook/webhook_header.c. Errors never quote a value, because it may be a credential.
  for header in select h.key as name, h.value, h.value #>> '{}' as text from jsonb_each(settings -> 'headers') as h loop
    if header.name !~ '^[!#$%&''*+.^_`|~0-9A-Za-z-]+$' then
      return format('headers: %s is not a header name', quote_literal(left(header.name, 60)));
    elsif lower(header.name) ~ '^(webhook-|proxy-)' or lower(header.name) = any (reserved_headers) then
      return format('headers: %s is reserved', left(header.name, 60));
    elsif jsonb_typeof(header.value) <> 'string' then
      return format('headers: the value of %s must be a text', left(header.name, 60));
    elsif header.text ~ '[^\t -~]' then
      return format('headers: %s has a line break, control or non-ASCII character', left(header.name, 60));
    elsif length(header.name) + length(header.text) > max_header_bytes then
      return format('headers: %s is longer than %s bytes', left(header.name, 60), max_header_bytes);
    end if;
  end loop;

  if (select count(*) from jsonb_object_keys(settings -> 'statuses')) > max_statuses then
    return format('statuses: at most %s', max_statuses);
  end if;
  select s.key into option from jsonb_each_text(settings -> 'statuses') as s
   where s.key !~ '^[2-5](xx|[0-9][0-9])$' or (s.value in ('delivered', 'retry', 'reject', 'disable')) is not true limit 1;
  if found then
    return format('statuses: %L: map a status (404) or a class (4xx) to delivered, retry, reject or disable', left(option, 60));
  end if;

  if (settings ? 'client_certificate') <> (settings ? 'client_key') then
    return 'client_certificate and client_key need each other';
  end if;
  if url ~* '^http:' and (settings ? 'ca' or settings ? 'client_certificate') then
    return 'ca and client_certificate cannot be used without https';
  end if;
  return null;
end $$;

-- The same for a webhook, which also needs a valid URL.
create or replace function rowbell.webhook_settings_problem(settings jsonb) returns text
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
declare
  url constant text := settings ->> 'url';
begin
  if jsonb_typeof(settings -> 'url') is distinct from 'string' or rowbell.url_problem(url) is not null then
    return format('%s is not a URL for a webhook: %s', coalesce(quote_literal(left(url, 200)), 'NULL'), rowbell.url_problem(url));
  end if;
  return rowbell.settings_problem(settings);
end $$;

-- Checks a stored secret for a signature style. Returns the problem, or NULL if it is valid. Never quotes the secret.
create or replace function rowbell.secret_problem(secret text, signature text) returns text
language sql immutable set search_path = pg_catalog, pg_temp
return case
  when secret ~ '^sealed:[12]:[0-9a-f]{16}:[A-Za-z0-9+/]+=*$' and length(secret) <= 16384 then null
  when secret !~ '^plain:.' or length(secret) > 518 then
    'a secret is stored as plain:... (at most 512 characters) or sealed:2:...'
  when signature <> 'standard' then null
  when secret !~ '^plain:(whsec|whsk)_[A-Za-z0-9+/]+=*$' or length(secret) not between 38 and 101 then
    'a secret of the standard signature is whsec_ and the base64 of 24 to 64 bytes, or whsk_ and that of an Ed25519 key'
end;

create or replace function rowbell.new_secret() returns text
language sql volatile set search_path = pg_catalog, pg_temp
return 'whsec_' || encode(sha256(uuid_send(gen_random_uuid()) || uuid_send(gen_random_uuid())
                                 || uuid_send(gen_random_uuid())), 'base64');

-- Adds a webhook that the caller owns. Returns the secret, which is never shown again, or NULL if the options supplied it. `scope`
-- selects one scope and `all_scopes` selects all (see rowbell.subscription_scope). `options` takes the settings in docs/reference/settings.md,
-- and ordered (boolean), condition (a jsonpath on the event's data) and secret (plain:...). Sealed values need an existing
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
  subscription_id := answer ->> 'subscription_id';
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
  options := jsonb_strip_nulls(options);
  settings := options - 'ordered' - 'condition' - 'secret' || jsonb_strip_nulls(jsonb_build_object('url', arguments -> 'url'));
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
  return jsonb_build_object('subscription_id', added, 'secret', secret);
exception
  when unique_violation then
    raise exception 'rowbell.add_webhook: there is a subscription named % already', quote_literal(name)
      using errcode = 'duplicate_object';
  when check_violation then
    raise exception 'rowbell.add_webhook: % cannot be a name: letters, digits, . _ -, at most 100', coalesce(quote_literal(left(name, 200)), 'NULL')
      using errcode = 'invalid_parameter_value';
end $$;

-- Changes one of the caller's webhooks. Takes the options of add_webhook except secret, and url, types (array), scope and all_scopes. A
-- null value restores the default. The change applies to deliveries that begin after the commit. Returns false if the caller has no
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
  changes      constant jsonb := arguments -> 'changes';
  found_row    rowbell.subscriptions;
  new_types    text[];
  new_scope    text;
  new_settings jsonb;
  problem      text;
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
  new_settings := jsonb_strip_nulls(found_row.settings || (changes - 'types' - 'scope' - 'all_scopes' - 'ordered' - 'condition'));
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
  update rowbell.subscriptions s
     set types = new_types, scope = new_scope,
         condition = case when changes ? 'condition' then rowbell.condition_check(changes ->> 'condition') else s.condition end,
         ordered = case when changes ? 'ordered' then coalesce((changes ->> 'ordered')::boolean, false) else s.ordered end,
         settings = new_settings
   where s.id = found_row.id;
  return to_jsonb(true);
end $$;

-- Adds a new signing secret. The old secrets also sign until the grace period ends (0 to 7 days). Returns the new secret, which is
-- never shown again, or NULL if the caller supplied it (plain:..., or sealed:2:... for this subscription). For an index, the caller
-- supplies the authorization, which replaces the old one at once.
create or replace function rowbell.rotate_secret(name text, grace interval default '24 hours', secret text default null) returns text
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  answer jsonb;
begin
  insert into rowbell.calls (name, arguments)
    values ('rotate_secret', jsonb_build_object('name', name, 'grace_s', extract(epoch from grace), 'secret', secret)) returning result into answer;
  return answer #>> '{}';
end $$;

create or replace function rowbell.rotate_secret_as(caller name, arguments jsonb) returns jsonb
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  name       constant text := arguments ->> 'name';
  grace_s    numeric := arguments ->> 'grace_s';
  secret     constant text := arguments ->> 'secret';
  found_row  rowbell.subscriptions;
  new_secret text;
  new_end_s  bigint;
  kept       text[];
  problem    text;
begin
  if grace_s is null or grace_s not between 0 and 604800 then
    raise exception 'rowbell.rotate_secret: the grace must be 0 to 7 days' using errcode = 'invalid_parameter_value';
  end if;
  new_end_s := ceil(extract(epoch from clock_timestamp()) + grace_s);
  found_row := rowbell.subscription_find(caller, name, true);
  if found_row.id is null or found_row.kind in ('sse', 'worker') or found_row.settings ->> 'target' = 'postgres' then
    raise exception 'rowbell.rotate_secret: there is no webhook or index of a search engine named %', coalesce(quote_literal(name), 'NULL')
      using errcode = 'undefined_object';
  end if;
  if found_row.kind = 'index' then
    if secret is null then
      raise exception 'rowbell.rotate_secret: an index needs the authorization itself' using errcode = 'invalid_parameter_value';
    end if;
    grace_s := 0;
  end if;
  if secret is null then
    new_secret := rowbell.new_secret();
  else
    problem := coalesce(rowbell.given_form_problem(secret), rowbell.secret_problem(secret,
                 case found_row.kind when 'index' then 'authorization' else coalesce(found_row.settings ->> 'signature', 'standard') end));
    if problem is not null then
      raise exception 'rowbell.rotate_secret: %', problem using errcode = 'invalid_parameter_value';
    end if;
  end if;
  -- A second rotation never extends a secret's expiry.
  select array_agg(format('until=%s;%s', least(new_end_s, o.end_s), o.form) order by o.place) into kept
    from (select u.place, regexp_replace(u.stored, '^until=[0-9]+;', '') as form, (substring(u.stored from '^until=([0-9]+);'))::bigint as end_s
            from unnest(found_row.secrets) with ordinality as u (stored, place)) as o
   where grace_s > 0 and (o.end_s is null or o.end_s > extract(epoch from clock_timestamp()));
  if cardinality(kept) > 7 then
    raise exception 'rowbell.rotate_secret: % has 8 secrets that still sign', quote_literal(name)
      using errcode = 'object_not_in_prerequisite_state', hint = 'Wait for the end of their grace, or rotate with a grace of 0.';
  end if;
  update rowbell.subscriptions s set secrets = coalesce(secret, 'plain:' || new_secret) || coalesce(kept, '{}')
   where s.id = found_row.id;
  return to_jsonb(new_secret);
end $$;

-- One stored secret, taken apart.
create or replace function rowbell.secret_parts(stored text) returns table (ends_at timestamptz, key_id text, form text)
language sql immutable
begin atomic
  select to_timestamp((substring(stored from '^until=([0-9]+);'))::bigint), substring(o.form from '^sealed:[12]:([0-9a-f]{16}):'), o.form
    from regexp_replace(stored, '^until=[0-9]+;', '') as o (form);
end;

-- The secrets of a webhook, newest first, for roles that cannot read the column. `form` is NULL unless the secret is sealed; a sealed
-- form is useless without ROWBELL_SECRET_KEY. All callers get the same result, so the caller is not identified.
create or replace function rowbell.subscription_sealed_secrets(name text) returns table (ends_at timestamptz, key_id text, form text)
language sql stable security definer set search_path = pg_catalog, pg_temp
begin atomic
  select o.ends_at, o.key_id, case when o.form like 'sealed:%' then o.form end
    from rowbell.subscriptions s
   cross join unnest(s.secrets) with ordinality as u (stored, place)
   cross join rowbell.secret_parts(u.stored) as o
   where s.name = subscription_sealed_secrets.name
   order by u.place;
end;

-- The stored secrets of a webhook, newest first. A role that cannot read the column gets only the sealed ones. The function runs with
-- the caller's rights, so PostgreSQL checks current_user. Checking session_user would be unsafe: another role's definer function could
-- then read the secrets whenever a superuser called it.
create or replace function rowbell.subscription_secrets(name text) returns table (ends_at timestamptz, key_id text, form text)
language plpgsql stable security invoker set search_path = pg_catalog, pg_temp as $$
begin
  if has_column_privilege('rowbell.subscriptions', 'secrets', 'select') then
    return query select o.ends_at, o.key_id, o.form
                   from rowbell.subscriptions s
                  cross join unnest(s.secrets) with ordinality as u (stored, place)
                  cross join rowbell.secret_parts(u.stored) as o
                  where s.name = subscription_secrets.name
                  order by u.place;
  else
    return query select s.ends_at, s.key_id, s.form from rowbell.subscription_sealed_secrets(name) as s;
  end if;
end $$;

-- Removes one of the caller's subscriptions and its jobs. Returns false if there is no such subscription.
create or replace function rowbell.remove_subscription(name text) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  answer jsonb;
begin
  insert into rowbell.calls (name, arguments)
    values ('remove_subscription', jsonb_build_object('name', name)) returning result into answer;
  return answer::boolean;
end $$;

create or replace function rowbell.remove_subscription_as(caller name, arguments jsonb) returns jsonb
language plpgsql security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set enable_bitmapscan = off set jit = off as $$
declare
  found_row constant rowbell.subscriptions := rowbell.subscription_find(caller, arguments ->> 'name', true);
begin
  if found_row.id is null then
    return to_jsonb(false);
  end if;
  if exists (select from rowbell.streams st where st.subscription_id = found_row.id) then
    raise exception 'rowbell.remove_subscription: % feeds the stream', quote_literal(found_row.name)
      using errcode = 'object_in_use', hint = 'Pause it instead.';
  end if;
  -- Wait for open transactions of its workers first, while we hold no lock that other owners need.
  if found_row.kind = 'worker' then
    delete from rowbell.worker_slots k where k.subscription_id = found_row.id;
    delete from rowbell.subscription_state h where h.subscription_id = found_row.id;
  end if;
  -- A walk locks its own row first and the subscription later. The same order here avoids a deadlock.
  delete from rowbell.index_walks w where w.subscription_id = found_row.id;
  delete from rowbell.subscriptions s where s.id = found_row.id;
  -- Jobs come last, and nothing waits for one: a round locks jobs first and subscription_state later. Claimed jobs are left to the
  -- round that ends them. rowbell.prune_orphans deletes what remains.
  delete from rowbell.jobs j
   where j.ctid = any (array(select k.ctid from rowbell.jobs k where k.subscription_id = found_row.id and k.lease_until is null
                              order by k.event_seq limit 1000 for update skip locked));
  delete from rowbell.jobs_waiting w
   where w.ctid = any (array(select k.ctid from rowbell.jobs_waiting k where k.subscription_id = found_row.id
                              limit 1000 for update skip locked));
  return to_jsonb(true);
end $$;

-- Sets one of the caller's subscriptions to active or paused. While it is paused, its jobs are held in jobs_waiting. When it is active
-- again, its dispatcher releases them, at settings.resume_rate per second if that is set. A stream's jobs are released here at once.
-- Returns false if there is no such subscription.
create or replace function rowbell.set_subscription_state(name text, state text) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  answer jsonb;
begin
  insert into rowbell.calls (name, arguments)
    values ('set_subscription_state', jsonb_build_object('name', name, 'state', state)) returning result into answer;
  return answer::boolean;
end $$;

create or replace function rowbell.set_subscription_state_as(caller name, arguments jsonb) returns jsonb
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  new_state constant text := arguments ->> 'state';
  changed   rowbell.subscriptions;
begin
  if new_state is null or new_state not in ('active', 'paused') then
    raise exception 'rowbell.set_subscription_state: % is not active or paused', coalesce(quote_literal(new_state), 'NULL')
      using errcode = 'invalid_parameter_value';
  end if;
  changed := rowbell.subscription_find(caller, arguments ->> 'name', true);
  if changed.id is null then
    return to_jsonb(false);
  end if;
  update rowbell.subscriptions s set state = new_state where s.id = changed.id;
  if new_state = 'active' then
    -- Restarts the period after which a failing subscription is disabled.
    update rowbell.subscription_state h set failing_since = null, not_before = null
     where h.subscription_id = changed.id and changed.kind <> 'worker';   -- a worker may have locked the row
    if changed.state <> 'active' and changed.settings ->> 'resume_rate' is not null then
      perform rowbell.hold_jobs(changed.id, null);   -- jobs that the pause has not held yet would ignore the rate
    end if;
    if changed.kind = 'sse' then
      perform rowbell.release_held(changed.id, 0, null);
    end if;
    perform rowbell.notify('rowbell_jobs', changed.kind || ' ' || (changed.id % 64) || ' 0');
  else
    perform rowbell.hold_jobs(changed.id);
  end if;
  return to_jsonb(true);
end $$;

-- Holds the first `most` (NULL: all) unclaimed jobs. Dispatchers hold the rest in steps; claims skip an inactive subscription anyway.
create or replace function rowbell.hold_jobs(subscription int, most int default 1000) returns bigint
language sql security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set enable_bitmapscan = off
begin atomic
  with taken as (
    delete from rowbell.jobs j
     where j.ctid = any (array(
             select k.ctid from rowbell.jobs k
              where k.subscription_id = subscription and k.lease_until is null
              order by k.event_seq limit most for update skip locked))
    returning j.*),
  held as (
    insert into rowbell.jobs_waiting (subscription_id, event_seq, state, attempts, uncounted, subject)
      select t.subscription_id, t.event_seq, 'held', t.attempts, t.uncounted,
             case when s.ordered then (select e.subject from rowbell.events e where e.seq = t.event_seq) end
        from taken t join rowbell.subscriptions s on s.id = subscription
      on conflict do nothing returning 1)
  select count(*) from held;
end;
