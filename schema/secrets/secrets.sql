-- The secrets of subscriptions: making, rotating and listing them. seal.sql has the rules for sealed ones.

-- Checks the form of a secret for a signature style. Returns the problem, or NULL. Never quotes the secret.
create or replace function rowbell.secret_problem(secret text, signature text) returns text
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
begin
  return case
    when starts_with(secret, 'sealed:1:') then
      'the secret is sealed without a subscription, by an earlier version of rowbell: use this one, or give it unsealed'
    when secret ~ '^sealed:2:[0-9a-f]{16}:[A-Za-z0-9+/]+=*$' and length(secret) <= 16384 then null
    -- The limit is what common/secrets/seal.h can seal.
    when signature = 'authorization' and secret ~ '^plain:.' then
      case when octet_length(convert_to(secret, 'UTF8')) > 8198
           then 'a password or an authorization has at most 8192 bytes' end
    when secret !~ '^plain:.' or octet_length(convert_to(secret, 'UTF8')) > 518 then
      'a secret is given as whsec_..., or stored as plain:... (at most 512 bytes) or sealed:2:...'
    when signature = 'secret' and secret collate "C" !~ '^plain:(?!whsk_| )[ -~]*[!-~]$' then
      'the secret is sent in a header, so it must be printable ASCII without spaces at its ends, and no Ed25519 key'
    when signature <> 'standard' then null
    -- Only the canonical form, as in common/webhook/webhook_signature.c: padded, and with no bits left over.
    when not exists (
      select from regexp_match(secret, '^plain:(whsec|whsk)_'
                                       '((?:[A-Za-z0-9+/]{4})*'
                                       '(?:[A-Za-z0-9+/][AQgw]==|[A-Za-z0-9+/]{2}[AEIMQUYcgkosw048]=)?)$') as part,
                  length(decode(part[2], 'base64')) as bytes
       where bytes in (32, 64) or (part[1] = 'whsec' and bytes between 24 and 64)) then
      'a secret of the standard signature is whsec_ and the base64 of 24 to 64 bytes, '
      'or whsk_ and that of an Ed25519 key'
  end;
end $$;

-- Checks a secret that a caller gives for this subscription. Returns NULL if it is valid, or if there is none.
-- The database cannot read a sealed secret, so the CLI checks one before it seals it (secret_check in cli/secrets.h).
create or replace function rowbell.given_secret_problem(subscription rowbell.subscriptions, secret text) returns text
language sql immutable
return case when secret is not null then coalesce(
  case when (subscription).kind = 'index' and starts_with(secret, 'plain:')
        and substr(secret, 7) collate "C" !~ :AUTHORIZATION_PATTERN
       then 'authorization must be a header''s value, such as "ApiKey ..." or "Bearer ..."' end,
  rowbell.secret_problem(secret, case rowbell.kind_secret((subscription).kind)
                                   when 'signing' then coalesce((subscription).settings ->> 'signature', 'standard')
                                   else 'authorization' end)) end;

-- Returns 256 random bits. Without an extension, UUIDs are the only strong source.
create or replace function rowbell.random_key() returns bytea
language sql volatile
return sha256(uuid_send(gen_random_uuid()) || uuid_send(gen_random_uuid()) || uuid_send(gen_random_uuid()));

-- Returns a new signing secret.
create or replace function rowbell.new_secret() returns text
language sql volatile set search_path = pg_catalog, pg_temp
return 'whsec_' || encode(rowbell.random_key(), 'base64');

-- PUBLIC for subscribe, operator.
-- Adds a new signing secret. The old secrets also sign until the grace period ends (0 to 7 days). Returns the new
-- secret, which is never shown again, or NULL if the caller supplied it (whsec_..., plain:..., or sealed:2:... for this
-- subscription). For an index or a broker, the caller supplies the authorization or password, which replaces the old
-- one at once.
create or replace function rowbell.rotate_secret(name text, grace interval default '24 hours', secret text default null)
returns text
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  return rowbell.rotate_secret_as(name, grace, secret);
end $$;

-- INTERNAL for everybody. It checks its caller's rights itself.
-- Does the work of rowbell.rotate_secret.
create or replace function rowbell.rotate_secret_as(
  name text, grace interval, secret text, ticket text default rowbell.caller_ticket())
returns text
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  caller     constant name := rowbell.caller_of(ticket, 'rowbell.rotate_secret');
  grace_s    numeric := extract(epoch from grace);
  found_row  rowbell.subscriptions;
  new_secret text;
  new_end_s  bigint;
  kept       text[];
begin
  secret := rowbell.secret_read(secret);
  perform rowbell.refuse('rowbell.rotate_secret', 'the grace must be 0 to 7 days')
    where grace_s is null or grace_s not between 0 and 604800;
  new_end_s := ceil(extract(epoch from clock_timestamp()) + grace_s);
  found_row := rowbell.subscription_find(caller, name, true);
  if found_row.id is null or rowbell.kind_secret(found_row.kind) is null
     or found_row.settings ->> 'target' = 'postgres' then
    raise exception 'rowbell.rotate_secret: there is no webhook, broker or index of a search engine named %',
      coalesce(quote_literal(name), 'NULL') using errcode = 'undefined_object';
  end if;
  if rowbell.kind_secret(found_row.kind) = 'authorization' then
    perform rowbell.refuse('rowbell.rotate_secret', case found_row.kind
      when 'index' then 'an index needs the authorization itself' else 'a broker needs the password itself' end)
      where secret is null;
    grace_s := 0;
  elsif secret is null then
    new_secret := rowbell.new_secret();
  end if;
  if grace_s > 0 and found_row.settings ->> 'signature' in ('body', 'secret') then
    raise warning 'rowbell.rotate_secret: the header % has room for one signature, so it gets no grace period: '
                  'the receiver needs the new secret now',
                  coalesce(found_row.settings ->> 'signature_header', 'x-hub-signature-256');
    grace_s := case when rowbell.signature_has_grace(found_row.settings) then grace_s else 0 end;
  end if;
  perform rowbell.refuse('rowbell.rotate_secret', rowbell.given_secret_problem(found_row, secret));
  -- A second rotation never extends a secret's expiry.
  kept := array(select format('until=%s;%s', least(new_end_s, extract(epoch from o.ends_at)::bigint), o.form)
                  from unnest(found_row.secrets) with ordinality as u (stored, place), rowbell.secret_parts(u.stored) o
                 where grace_s > 0 and (o.ends_at is null or o.ends_at > clock_timestamp()) order by u.place);
  if cardinality(kept) > 7 then
    raise exception 'rowbell.rotate_secret: % has 8 secrets that still sign', quote_literal(name)
      using errcode = 'object_not_in_prerequisite_state',
            hint = 'Wait for the end of their grace, or rotate with a grace of 0s.';
  end if;
  update rowbell.subscriptions s set secrets = coalesce(secret, 'plain:' || new_secret) || kept
   where s.id = found_row.id;
  return new_secret;
end $$;

-- INTERNAL for operator.
-- Splits a stored secret into its expiry, the id of the key that sealed it, and its form (plain:... or sealed:...).
create or replace function rowbell.secret_parts(stored text) returns table (ends_at timestamptz, key_id text, form text)
language sql immutable
begin atomic
  select to_timestamp((substring(stored from '^until=([0-9]+);'))::bigint),
         substring(o.form from '^sealed:[12]:([0-9a-f]{16}):'), o.form
    from regexp_replace(stored, '^until=[0-9]+;', '') as o (form);
end;

-- INTERNAL for operator.
-- Returns the secrets of a webhook, newest first, for roles that cannot read the column. `form` is NULL unless the
-- secret is sealed; a sealed form is useless without ROWBELL_SECRET_KEY. All callers get the same result, so the caller
-- is not identified.
create or replace function rowbell.subscription_sealed_secrets(name text)
returns table (ends_at timestamptz, key_id text, form text)
language sql stable security definer set search_path = pg_catalog, pg_temp
begin atomic
  select o.ends_at, o.key_id, case when o.form like 'sealed:%' then o.form end
    from rowbell.subscriptions s
   cross join unnest(s.secrets) with ordinality as u (stored, place)
   cross join rowbell.secret_parts(u.stored) as o
   where s.name = subscription_sealed_secrets.name
   order by u.place;
end;

-- INTERNAL for operator.
-- Returns the stored secrets of a webhook, newest first. A role that cannot read the column gets only the sealed
-- secrets. The function runs with the caller's rights, so PostgreSQL checks current_user. Checking session_user would
-- be unsafe: another role's definer function could then read the secrets whenever a superuser called it.
create or replace function rowbell.subscription_secrets(name text)
returns table (ends_at timestamptz, key_id text, form text)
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
