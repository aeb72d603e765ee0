-- Sealed secrets. A secret is sealed for one subscription and one purpose (common/secrets/seal.h), so a copy cannot be opened
-- elsewhere. Callers may therefore pass sealed secrets for an existing subscription. The older form sealed:1 opens anywhere, and is not
-- accepted from callers. Stored secrets of that form stay until `rowbell secrets rekey` seals them again.

-- INTERNAL for everybody. Commands call it with the rights of their login.
-- Returns the seal_id of a subscription that this transaction will add, so that the CLI can seal its secrets first.
-- No other transaction gets the same id. An id from a value that the caller sends would not do: a reader of the
-- server's log could send that value again, and have the secrets of a removed subscription opened for its own URL.
create or replace function rowbell.seal_id_new(name text) returns uuid
language sql volatile
return left(encode(sha256(convert_to(format('%s %s %s', pg_current_xact_id(), extract(epoch from now()), name),
                                     getdatabaseencoding())), 'hex'), 32)::uuid;

-- INTERNAL for subscribe, index, operator.
-- The id and kind that a subscription's secrets are sealed for. Returns no row for an unknown name.
create or replace function rowbell.seal_place(subscription text) returns table (seal_id uuid, kind text)
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  return query select * from rowbell.seal_place_as(subscription);
end $$;

-- INTERNAL for everybody. It checks its caller's rights itself.
-- Does the work of rowbell.seal_place.
create or replace function rowbell.seal_place_as(
  subscription text, ticket text default rowbell.caller_ticket())
returns table (seal_id uuid, kind text)
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  caller constant name := rowbell.caller_of(ticket, 'rowbell.seal_place');
begin
  return query select s.seal_id, s.kind from rowbell.subscription_find(caller, subscription) as s where s.id is not null;
end $$;

-- The scheme, host and port of a URL. A different spelling counts as a different origin.
create or replace function rowbell.url_origin(url text) returns text
language sql immutable set search_path = pg_catalog, pg_temp
return regexp_replace(lower(substring(url from '^[A-Za-z]+://[^/?#]*')), '^(https://.*):443$|^(http://.*):80$', '\1\2');

-- Returns how new settings would send secrets or tokens to another place, or NULL. All of a token URL counts, because
-- the tenants of a token server often differ only in the path.
create or replace function rowbell.destination_change(settings jsonb, new_settings jsonb) returns text
language sql immutable set search_path = pg_catalog, pg_temp
return case
  when rowbell.url_origin(settings ->> 'url') <> rowbell.url_origin(new_settings ->> 'url')
    then 'the URL leads to another host'
  when coalesce(settings ->> 'oauth_token_url', '') <> new_settings ->> 'oauth_token_url'
    then 'oauth_token_url is another URL' end;

-- True if requests carry the signing secret itself.
create or replace function rowbell.sends_secret(settings jsonb) returns boolean
language sql immutable
return settings ->> 'signature' is not distinct from 'secret';

-- Returns how new settings would send the signing secret to a place that does not get it yet, or NULL.
create or replace function rowbell.secret_exposure(settings jsonb, new_settings jsonb) returns text
language sql immutable set search_path = pg_catalog, pg_temp
return case
  when not rowbell.sends_secret(new_settings) then null
  when not rowbell.sends_secret(settings) then 'the signature secret sends it as it is'
  when rowbell.url_origin(settings ->> 'url') is distinct from rowbell.url_origin(new_settings ->> 'url')
    then 'the URL leads to another host' end;

-- Returns the names of the stored headers that changes would take to another host, or NULL. A header does not count if
-- the changes give it again or remove it.
create or replace function rowbell.headers_redirected(settings jsonb, changes jsonb) returns text
language sql immutable set search_path = pg_catalog, pg_temp
return (select string_agg(stored, ', ' order by stored) from jsonb_object_keys(settings -> 'headers') as stored
         where changes ? 'url' and not changes ? 'headers'
           and rowbell.url_origin(settings ->> 'url') is distinct from rowbell.url_origin(changes ->> 'url')
           and lower(stored) not in (select lower(jsonb_object_keys(nullif(changes -> 'add_headers', 'null')))
                                     union all
                                     select lower(unnest(rowbell.call_texts(changes, 'remove_headers')))));

-- Returns a problem if a change would send a webhook's stored credentials to another host, otherwise NULL. A role that may change the
-- URL is not always allowed to know the credentials.
create or replace function rowbell.redirect_problem(settings jsonb, new_settings jsonb, changes jsonb) returns text
language sql immutable set search_path = pg_catalog, pg_temp
return coalesce(
  'the URL leads to another host, which would be sent stored headers, and they may be credentials: give headers again, '
  'or remove them: '
    || rowbell.headers_redirected(settings, changes || jsonb_build_object('url', new_settings -> 'url')),
  rowbell.destination_change(settings, new_settings) || (
    select min(format(', for which the stored credentials are not used: give %s again, or remove %s',
                      replace(key, 'client_key', 'client_certificate and client_key'), rowbell.option_parts() ->> key))
      from unnest(rowbell.secret_settings()) key where settings ? key and new_settings ? key and not changes ? key));
