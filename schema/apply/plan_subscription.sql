-- The step (plan_step.sql) for a subscription.
--
--   stored   its row; all NULL if it does not exist
--   options  its entry in the document, as plan_read_subscription returns it
--   before   the stored options and `after` those of the entry, both as rowbell.subscription_normal returns them
--
-- Stored secrets may be sealed, so secrets are compared by the fingerprints that rowbell.managed keeps.
-- The CLI adds `key_ids` to an entry. A stored value that those keys cannot open differs from the entry's.

-- Returns an entry with its kind, condition, references and secret as they are stored. Each secret gets a list of
-- fingerprints; the CLI brings those of the secrets that it seals.
create or replace function rowbell.plan_read_subscription(options jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  -- These keys are read before subscription_checked sees them, or never reach it.
  early constant jsonb := '{
    "kind": "string", "owner": "string", "renamed_from": "string", "replace": "boolean", "references": "object",
    "fingerprints": "object", "key_ids": "array",
    "types": "array", "scope": "string", "condition": "string", "backfill": "boolean"}'::jsonb
    || (select jsonb_object_agg(key, 'string'::text) from unnest(rowbell.option_keys('secret')) key);
  kind   constant text := options ->> 'kind';
  secret text;
begin
  perform rowbell.plan_refuse('expected a JSON object') where jsonb_typeof(options) is distinct from 'object';
  perform rowbell.plan_check_keys(
    (select coalesce(jsonb_object_agg(o.key, o.value), '{}') from jsonb_each(options) o where early ? o.key), early);
  if (rowbell.option_rules() ? kind) is not true then
    perform rowbell.plan_refuse('kind must be ' || rowbell.broker_list('kinds'));
  end if;
  -- These describe a change, and an entry describes a state.
  perform rowbell.plan_refuse(format('a file has no key %s', key))
     from unnest(rowbell.option_keys('set_only') || '{all_scopes}') key where options -> key not in ('null', 'false');
  options := rowbell.options_read(options);
  if kind in (select b.name from rowbell.broker_table() b) then
    perform rowbell.plan_refuse(format('its url is that of %s, not of %s', broker, kind))
       from rowbell.broker_of(options ->> 'url') broker where broker <> kind;
    secret := 'plain:' || (options ->> 'password');
    options := options - 'password' || '{"kind": "broker"}';
  end if;
  secret := coalesce(secret, options ->> 'secret', options ->> 'authorization');
  options := rowbell.references_set(options - 'authorization', rowbell.references_hiding_url(
    options, rowbell.references_to_store(options -> 'references')));
  options := options || jsonb_strip_nulls(jsonb_build_object(
    'condition', rowbell.condition_check(options ->> 'condition', rowbell.call_texts(options, 'types'))::text,
    'secret', case when secret ~ '^(plain|sealed):' then secret else 'plain:' || secret end));
  return options || jsonb_build_object('fingerprints',
    (select coalesce(jsonb_object_agg(key, array[encode(sha256(convert_to(options ->> key, 'UTF8')), 'hex')]), '{}')
       from unnest(rowbell.option_keys('secret')) key where options ? key)
    || coalesce(options -> 'fingerprints', '{}'));
end $$;

-- Returns the keys of the entry's secrets that are neither stored nor the ones that were applied last. So a rotation by
-- hand stays until the file's secret changes. `applied` has the fingerprints of the last apply. A secret setting that
-- was removed by hand is new again. For a new row, all secrets are new.
create or replace function rowbell.plan_new_secrets(stored rowbell.subscriptions, applied jsonb, options jsonb)
returns text[]
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
begin
  return array(
    select s.key
      from (select key, stored.settings ->> key from unnest(rowbell.secret_settings()) key
            union all select 'secret', stored.secrets[1]) as s (key, form)
     where options ? s.key and options ->> s.key is distinct from s.form
       and ((options -> 'fingerprints' -> s.key ? (applied ->> s.key)) is not true
            or s.key <> 'secret' and s.form is null
            or rowbell.key_is_lacking(options -> 'key_ids', s.form)));
end $$;

-- Returns the fingerprints to keep after an entry is applied.
create or replace function rowbell.apply_fingerprints(applied jsonb, options jsonb) returns jsonb
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
begin
  return coalesce(applied, '{}') || (
    select coalesce(jsonb_object_agg(f.key, f.value -> 0), '{}') from jsonb_each(options -> 'fingerprints') f);
end $$;

-- Returns the subscription that an entry stands for, by its name or its former name.
create or replace function rowbell.plan_find_subscription(caller name, name text, renamed_from text)
returns rowbell.subscriptions
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  stored rowbell.subscriptions;
begin
  select * into stored from rowbell.subscriptions s where s.name = plan_find_subscription.name;
  if not found then
    select * into stored from rowbell.subscriptions s where s.name = renamed_from;
  elsif exists (select from rowbell.subscriptions s where s.name = renamed_from and s.id <> stored.id) then
    perform rowbell.plan_refuse(
      format('it exists, and so does %s: remove one, or leave renamed_from out', renamed_from));
  end if;
  if rowbell.is_internal(stored)
     or stored.id is not null and not rowbell.may_manage(caller, stored.owner) then
    perform rowbell.plan_refuse('the name is taken: choose another');
  elsif stored.customer is not null then
    perform rowbell.plan_refuse('a customer manages it: leave it out, or take it back with '
                                'rowbell.set_subscription_customer');
  end if;
  return stored;
end $$;

-- Returns the two sets of options that a plan compares. `before` is NULL for a new subscription.
create or replace function rowbell.plan_compared(
  stored rowbell.subscriptions, options jsonb, out before jsonb, out after jsonb)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  header text;
begin
  before := case when stored.id is not null
                 then rowbell.hidden_recognized(rowbell.subscription_declared(stored), options) end;
  after := rowbell.subscription_normal(
    options - '{references,fingerprints,key_ids,sealed_twins,renamed_from,replace}'::text[]);
  if after ? 'owner' then   -- an entry without an owner accepts any
    before := before || jsonb_build_object('owner', stored.owner);
  end if;
  if stored.scope = rowbell.scope_of(after ->> 'scope') then   -- a long scope is stored as its digest
    before := before || jsonb_build_object('scope', after -> 'scope');
  end if;
  if jsonb_typeof(after -> 'headers') = 'object' then   -- a header without a value keeps the stored one
    for header in select h.key from jsonb_each(after -> 'headers') h where h.value = 'null' loop
      perform rowbell.plan_refuse(format('the header %s has no value, and none is stored: give one', header))
        where before -> 'headers' -> header is null;
      after := jsonb_set(after, array['headers', header], before -> 'headers' -> header);
    end loop;
  end if;
end $$;

-- Returns the options that add_KIND or set_KIND needs to get from `before` to `after`. They have only the entry's own
-- values, and null for an option that it no longer has. `secrets` names the secrets to pass.
create or replace function rowbell.plan_passed_options(options jsonb, before jsonb, after jsonb, secrets text[])
returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  keys   text[] := rowbell.options_differing(before, after) || secrets;
  passed jsonb;
begin
  -- Another host gets only credentials that are given again.
  if after ? 'headers' and rowbell.url_origin(before ->> 'url') <> rowbell.url_origin(after ->> 'url') then
    keys := keys || '{headers}';
  end if;
  if before ? 'secret_url' and not after ? 'secret_url' then   -- see secret_url_problem
    keys := keys || '{url}';
  end if;
  -- A secret also comes with the option that it is part of, as a client key does with its certificate.
  keys := keys || array(
    select key from unnest(rowbell.secret_settings()) key
     where options ? key
       and (rowbell.destination_change(before, after) is not null or rowbell.option_parts() ->> key = any (keys)));
  -- A broker's password comes with a new URL, and goes with its user.
  if after ->> 'kind' = 'broker'
     and (case when options ? 'secret' then 'url' = any (keys) else before ? 'user' and not after ? 'user' end) then
    keys := keys || '{secret}';
  end if;
  if before is null and options -> 'backfill' = 'true' then
    keys := keys || '{backfill}';
  end if;
  if options ? 'sealed_twins' and keys && '{url,secret_url,headers}' then
    keys := keys || '{sealed_twins}';
  end if;
  passed := (select coalesce(jsonb_object_agg(key, options -> key), '{}') from unnest(keys) key) - 'kind' - 'owner';

  if not after ? 'scope' and (before is null or before ? 'scope') then
    passed := '{"all_scopes": true}' || passed;
  end if;
  -- If a header keeps its stored value, the others are changed one by one.
  if before is not null and passed -> 'headers' <> jsonb_strip_nulls(passed -> 'headers') then
    passed := passed - 'headers' || jsonb_build_object(
      'add_headers', jsonb_strip_nulls(options -> 'headers'),
      'remove_headers', array(select header from jsonb_object_keys(before -> 'headers') header
                               where not after -> 'headers' ? header));
  end if;
  return passed;
end $$;

-- Returns a step with `options` and `rotation`, after the checks that applying it will make. `was` is the row to
-- change, or else a new one.
create or replace function rowbell.plan_checked_call(step rowbell.plan_step, was rowbell.subscriptions, passed jsonb)
returns rowbell.plan_step
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  wanted rowbell.subscriptions;
begin
  if step.owner is not null then
    perform rowbell.plan_refuse(case
      when to_regrole(quote_ident(step.owner)) is null then format('there is no role %I', step.owner)
      when not rowbell.may_manage(step.caller, step.owner) then 'its owner must be one of your roles' end);
  end if;
  -- set_webhook and set_index take no secret, so rotate_secret gets it. One that is sent must change with the URL.
  if was.id is not null and 'secret' = any (rowbell.option_keys('add_only', was.kind))
     and not rowbell.sends_secret(was.settings || passed) then
    step.rotation := passed ->> 'secret';
    passed := passed - 'secret';
  end if;
  wanted := rowbell.subscription_checked(step.caller, was, passed, planning => true);
  perform rowbell.plan_refuse(case
    when step.rotation is not null and wanted.settings ->> 'target' = 'postgres' then 'it takes no secret'
    else rowbell.given_secret_problem(wanted, step.rotation) end);
  step.options := passed;
  return step;
end $$;

-- Returns the step that adds, replaces or changes a subscription. It has no action if that equals its entry.
create or replace function rowbell.plan_subscription_step(
  step rowbell.plan_step, stored rowbell.subscriptions, managed rowbell.managed, options jsonb)
returns rowbell.plan_step
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  secrets constant text[] := rowbell.plan_new_secrets(stored, managed.fingerprints, options);
  before  jsonb;
  after   jsonb;
  was     rowbell.subscriptions := stored;
  passed  jsonb;
begin
  select * into before, after from rowbell.plan_compared(stored, options);
  if before = after and secrets = '{}' and stored.name = step.name and stored.left_at is null then
    return step;
  end if;
  step.action := case
    when stored.id is null then 'add'
    when stored.kind <> after ->> 'kind' then 'replace'
    when rowbell.options_differing(before, after) && rowbell.option_keys('fixed', stored.kind) then 'replace'
    else 'change' end;
  if step.action = 'change' then
    was.name := step.name;
    passed := rowbell.plan_passed_options(options, before, after, secrets);
  else
    was := rowbell.subscription_new(step.name, after ->> 'kind', step.caller);
    passed := rowbell.plan_passed_options(options, null, after, rowbell.plan_new_secrets(was, null, options));
  end if;
  step.kind := was.kind;
  step.stored_name := stored.name;
  step.owner := case when step.action <> 'change' or before -> 'owner' <> after -> 'owner' then after ->> 'owner' end;
  step := rowbell.plan_checked_call(step, was, passed);
  step.changes := array(select format('name: %s -> %s', stored.name, step.name) where stored.name <> step.name)
    || rowbell.plan_option_lines(step.action, before, after, passed, array(select jsonb_object_keys(
         coalesce(options -> 'references', '{}') || coalesce(managed.sources, '{}'))));
  step.effects := rowbell.plan_wider_access(before, after)
    || array(select 'it is back in the file, so its held jobs are sent' || case when stored.state <> 'active'
                      then ' once it is resumed' else '' end
              where stored.left_at is not null and step.action = 'change')
    || case step.action when 'change' then rowbell.plan_change_effects(stored, after, passed)
                        else rowbell.plan_add_effects(stored, was.kind, passed) end;
  return step;
end $$;

-- Returns the format rowbell as an option, if a webhook has it and its entry names none. An upgrade gives that format
-- to a webhook that must keep its body, and the author of the file does not know of it.
create or replace function rowbell.plan_kept_format(stored rowbell.subscriptions, entry jsonb) returns jsonb
language sql immutable
return case when (stored).kind = 'webhook' and entry ->> 'kind' = 'webhook'
                 and (stored).settings ->> 'format' = 'rowbell'
                 and coalesce(entry ->> 'format', 'template') = 'template'
            then '{"format": "rowbell"}'::jsonb else '{}' end;

-- Returns the step for a subscription.
--   given  its entry, or {"remove": true} or {"stop": true} for a subscription that the document no longer has
--   prune  allows a change that removes the subscription and adds it again
--   adopt  allows taking it from another file or from the application, and dropping a limit that was set by hand
create or replace function rowbell.plan_subscription(step rowbell.plan_step, given jsonb, prune boolean, adopt boolean)
returns rowbell.plan_step
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  stored  constant rowbell.subscriptions :=
    rowbell.plan_find_subscription(step.caller, step.name, given ->> 'renamed_from');
  managed rowbell.managed;
  options jsonb;
begin
  select * into managed from rowbell.managed m where m.subscription_id = stored.id;
  perform rowbell.plan_check_manager(managed.file, step.file, adopt);
  if given = '{"remove": true}' then
    step.action := case when managed.file is not null then 'remove' end;
    step.kind := stored.kind;
    step.effects := rowbell.plan_dropped_jobs(stored);
    perform rowbell.plan_check_drop(stored) where prune;
    return step;
  elsif given = '{"stop": true}' then
    step.action := case when managed.file is not null and stored.left_at is null then 'stop' end;
    step.kind := stored.kind;
    step.effects := array['the file no longer has it: earlier changes still arrive, and later ones are held',
                          'prune removes it'];
    return step;
  elsif not adopt and rowbell.subscription_is_customers(step.caller, stored) then
    perform rowbell.plan_refuse(format('role %I added it for %s: choose another name, or apply with adopt',
                                       stored.owner,
                                       coalesce('the scope ' || quote_literal(stored.scope), 'its own alerts')));
  end if;

  options := rowbell.plan_read_subscription(rowbell.references_filled(stored, given));
  if managed.file is null or managed.derived ? 'format' then   -- else the file has had the format, and drops it
    options := options || rowbell.plan_kept_format(stored, options);
  end if;
  -- The author of a file may not know of the limits that a subscription was given by hand.
  perform rowbell.plan_refuse(format('it was added by hand with a %1$s, and the file gives none, so it would get more '
                                     'events: declare the %1$s, or apply with adopt', limits.key))
     from (values ('scope', stored.scope), ('condition', stored.condition::text)) as limits (key, value)
    where managed.file is null and not adopt and limits.value is not null and options ->> limits.key is null;
  step := rowbell.plan_subscription_step(step, stored, managed, options);
  perform rowbell.plan_check_drop(stored) where prune and step.action = 'replace';
  -- The CLI applies one entry at a time, without prune, and sets `replace` instead.
  if step.action = 'replace' and not prune and given -> 'replace' is distinct from 'true' then
    perform rowbell.plan_refuse('this change removes it with its jobs, and adds it again: allow that with prune');
  elsif step.action is not null then
    step.seals := given ? 'fingerprints';
  elsif (managed.file, managed.sources, managed.fingerprints) is distinct from
        (step.file, options -> 'references', rowbell.apply_fingerprints(managed.fingerprints, options))
        or rowbell.references_doubt(step.caller, stored, managed) is not null then
    step.action := 'none';   -- only its row of rowbell.managed is missing or outdated
    step.stored_name := step.name;
  end if;
  return step;
end $$;
