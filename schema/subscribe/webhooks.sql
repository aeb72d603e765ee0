-- Adds and changes webhooks. subscription_check.sql explains `was`, `changes` and `wanted`.

-- Returns why a customer's endpoint cannot have these settings, or NULL. Its slow requests would hold the slots that
-- all customers share.
create or replace function rowbell.customer_deadline_problem(settings jsonb) returns text
language sql immutable
return case when (settings -> 'deadline_ms')::numeric > :JOB_DEADLINE_MS
            then 'the deadline of a customer''s endpoint is at most ' || (:JOB_DEADLINE_MS / 1000)::text || 's' end;

-- Makes the checks that only a webhook has.
create or replace function rowbell.webhook_check(
  called text, was rowbell.subscriptions, wanted rowbell.subscriptions, changes jsonb)
returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  url         constant text := wanted.settings ->> 'url';
  is_standard constant boolean := coalesce(wanted.settings ->> 'signature', 'standard') = 'standard';
  dropped     text;
begin
  perform rowbell.option_refuse(called, rowbell.url_shown(rowbell.url_visible(wanted.settings))
                                        || ' is not a URL for a webhook: ' || rowbell.url_problem(url), 'url')
    where changes ? 'url' or rowbell.url_sealed_form(url) is null;
  perform rowbell.option_refuse(called, rowbell.secret_url_problem(was.settings, wanted.settings, changes), 'url');
  perform rowbell.option_refuse(called, rowbell.customer_deadline_problem(wanted.settings), 'deadline_ms')
    where was.customer is not null;
  perform rowbell.signature_check(called, wanted.settings);
  perform rowbell.option_refuse(called, 'ca and client_certificate cannot be used without https',
                                'ca', 'client_certificate')
    where url ~* '^http:' and wanted.settings ?| '{ca,client_certificate}';
  perform rowbell.option_refuse(called, 'the signature secret cannot be used without https', 'url', 'signature')
    where url ~* '^http:' and rowbell.sends_secret(wanted.settings);
  -- Whoever may change a webhook could else read its secret at a server of their own.
  perform rowbell.option_refuse(called, format(
      'the stored secret must not be revealed, and %s: give a new one with this change, as secret or --secret-file',
      exposure), 'url', 'secret')
     from rowbell.secret_exposure(was.settings, wanted.settings) as exposure
    where was.id is not null and exposure is not null and not changes ? 'secret';
  perform rowbell.oauth_check(called, wanted.settings) where wanted.settings ? 'oauth_token_url';
  perform rowbell.option_refuse(called, rowbell.redirect_problem(was.settings, wanted.settings, changes), case
    when rowbell.url_origin(was.settings ->> 'url') = rowbell.url_origin(url) then 'oauth_token_url' else 'url' end)
    where was.id is not null;
  -- The stored secrets may have been made for another signature style.
  perform rowbell.refuse(called, rowbell.secret_problem(p.form, 'standard'))
     from unnest(was.secrets) stored, rowbell.secret_parts(stored) p where is_standard and p.key_id is null;
  if is_standard and was.settings ->> 'signature' <> 'standard'
     and exists (select from unnest(was.secrets) stored, rowbell.secret_parts(stored) p where p.key_id is not null) then
    raise warning '%: the database cannot check that the sealed secrets suit the standard signature: '
                  'run rowbell subscription test %', called, was.name;
  end if;

  select string_agg(status, ', ' order by status) into dropped from jsonb_object_keys(was.settings -> 'statuses') status
   where not wanted.settings -> 'statuses' ? status;
  if dropped is not null then
    raise warning '%: the new statuses replace all others, so these have their default meaning again: %', called,
      dropped;
  end if;
end $$;

-- Returns the settings of a pull endpoint without those that shape requests. These are no error, because a link's
-- defaults and a change of all customers' endpoints have them for webhooks.
create or replace function rowbell.pull_settings(called text, wanted rowbell.subscriptions) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  unused constant text[] := array(
    select jsonb_object_keys(wanted.settings - rowbell.option_keys('body')
                             - '{rate,retry,expire_after_ms,skip_ddl}'::text[]) order by 1);
begin
  perform rowbell.option_refuse(called, format('%s is a pull endpoint, which has no URL', wanted.name), 'url')
    where wanted.settings ? 'url';
  if unused <> '{}' then
    raise warning '%: % is a pull endpoint, so these options are left out: %', called, wanted.name,
      array_to_string(unused, ', ');
  end if;
  return wanted.settings - unused;
end $$;

-- PUBLIC for subscribe, operator.
-- Adds a webhook that the caller owns. Returns the secret, which is never shown again, or NULL if the options supplied
-- it. `scope` selects one scope and `all_scopes` selects all (see rowbell.subscription_scope). The options are in
-- docs/reference/options.md.
create or replace function rowbell.add_webhook(
  name text, url text, types text[], scope text default null, options jsonb default '{}',
  all_scopes boolean default false)
returns table (subscription_id int, secret text)
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  options := rowbell.subscription_arguments('webhook', url, types, scope, options, all_scopes);
  return query select * from rowbell.subscription_add_as('webhook', name, options);
end $$;

-- PUBLIC for subscribe, operator.
-- Changes one of the caller's webhooks, for the deliveries that begin after the commit. A null value restores the
-- default. Returns false if the caller has no such webhook.
create or replace function rowbell.set_webhook(name text, changes jsonb) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  return rowbell.subscription_set_as('webhook', name, changes);
end $$;
