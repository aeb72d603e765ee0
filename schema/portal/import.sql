-- `rowbell endpoint import` (docs/start/moving.md). It adds a batch of a file's lines as customers' endpoints, and
-- leaves alone those that exist. A line is {"customer", "scope", "description", "state", "options": {those of a
-- webhook}}. It has "types_passed" if a line of an earlier batch with the same types has passed the rehearsal.
-- An endpoint passes the checks of every webhook, as the portal's do. No link limits it: the application adds it.

-- INTERNAL for everybody. It only sets a variable of the caller's transaction.
-- Keeps the lines for the next statement of the transaction. The CLI calls this with libpq's fast path, whose arguments
-- the server never logs. It may log the parameters of a statement, and the lines hold secrets and headers.
create or replace function rowbell.import_hold(lines text) returns int
language sql
return octet_length(set_config('rowbell.import', lines, true));

-- Returns the id of an imported endpoint. A repeat finds the endpoint by it, even if the customer has changed the URL.
create or replace function rowbell.import_name(customer text, scope text, url text) returns text
language sql stable
return 'ep_' || left(encode(sha256(convert_to(array[customer, scope, url]::text, 'UTF8')), 'hex'), 20);

-- Raises an error for a type that no event has, as the portal does. The customer would miss its events unnoticed.
create or replace function rowbell.import_check_types(types text[]) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  unknown text;
  place   bigint;
  near    text;
begin
  select w.pattern, w.place into unknown, place from unnest(types) with ordinality as w (pattern, place)
   where not exists (select from rowbell.event_types t where t.webhook and rowbell.type_matches(w.pattern, t.type))
   limit 1;
  if found then
    select t.type into near from rowbell.event_types t, rowbell.text_similarity(left(unknown, 200), t.type) as score
     where t.webhook and score >= 0.5 order by score desc, t.type limit 1;
    -- A text that does not look like a type may be a secret in the wrong column.
    perform rowbell.refuse('rowbell', format(
      'types: %s matches no type that webhooks may get: %s',
      case when near is not null or unknown collate "C" ~ '^([a-z_.:*/-]|v[0-9]){1,60}$' and unknown ~ '[.:*_]'
           then quote_literal(left(unknown, 60)) else 'number ' || place end,
      coalesce('did you mean ' || near || '?', 'publish its table, or run rowbell type declare TYPE --webhook')));
  end if;
end $$;

-- Returns the endpoint that a line describes, without storing it. Raises an error if the line is bad.
-- last_checked: the settings of an earlier line. Its templates count as unchanged, so that they are not parsed again.
create or replace function rowbell.import_checked(
  blank rowbell.subscriptions, line jsonb, place bigint, last_checked jsonb)
returns rowbell.subscriptions
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  options constant jsonb :=
    '{"keep_answers": true}' || (line -> 'options') || jsonb_build_object('scope', line -> 'scope');
begin
  blank.state := lower(line ->> 'state' collate "C");
  perform rowbell.refuse('rowbell', coalesce(rowbell.customer_problem(line ->> 'customer'), case
    when line ->> 'scope' is null then 'the scope is missing'
    when blank.state not in ('active', 'paused') then 'the state must be active or paused'
    when length(line ->> 'description') > 500 then 'a description has at most 500 characters' end));
  perform rowbell.import_check_types(rowbell.call_texts(options, 'types'));
  blank.name := rowbell.import_name(line ->> 'customer', rowbell.scope_named(line ->> 'scope'), options ->> 'url');
  blank.seal_id := rowbell.seal_id_new(place::text);
  blank.settings := (select jsonb_object_agg(key, options -> key) from unnest('{body,bodies}'::text[]) as key
                      where options -> key = last_checked -> key);
  blank := rowbell.subscription_checked(blank.owner, blank, options);
  perform rowbell.refuse('rowbell', rowbell.customer_deadline_problem(blank.settings));
  -- The check has removed the blanks around the secret, as for one that was pasted. This one is already in use.
  if blank.settings ->> 'signature' <> 'standard' and options ->> 'secret' ^@ 'plain:' then
    blank.secrets := array[options ->> 'secret'];
    perform rowbell.refuse('rowbell', rowbell.given_secret_problem(blank, blank.secrets[1]));
  end if;
  blank.customer := line ->> 'customer';
  blank.description := line ->> 'description';
  return blank;
end $$;

-- Returns the names of what differs between an endpoint and its line. A secret counts only if both are plain.
-- The CLI compares the values of sealed headers. `options` are those of the line.
create or replace function rowbell.import_differences(
  stored rowbell.subscriptions, wanted rowbell.subscriptions, options jsonb)
returns text[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  wanted.settings := rowbell.hidden_masked(rowbell.hidden_recognized(wanted.settings, options), stored.settings);
  stored.settings := rowbell.hidden_masked(rowbell.hidden_recognized(stored.settings, options), stored.settings);
  return rowbell.options_differing(rowbell.subscription_declared(stored), rowbell.subscription_declared(wanted))
         || array(select d.key from (values
              ('customer', stored.customer is distinct from wanted.customer),
              ('description', stored.description is distinct from wanted.description),
              ('secret', stored.secrets[1] ^@ 'plain:' and wanted.secrets[1] ^@ 'plain:'
                         and stored.secrets[1] <> wanted.secrets[1]),
              ('state', stored.state <> wanted.state)) as d (key, differs)
            where d.differs);
end $$;

-- Returns an endpoint as a rehearsal stores it. Errors may name it, so all get the same name if that is free. Lines
-- with one cause then have one text, and the CLI prints them as a range.
create or replace function rowbell.import_on_trial(wanted rowbell.subscriptions) returns rowbell.subscriptions
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  trial_name constant text := 'ep_...';
begin
  if not exists (select from rowbell.subscriptions s where s.name = trial_name) then
    wanted.name := trial_name;
  end if;
  return wanted;
end $$;

-- Stores a checked endpoint.
create or replace function rowbell.import_store(wanted rowbell.subscriptions, backfills boolean, is_rehearsal boolean)
returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  added int;
begin
  if wanted.secrets = '{}' then
    wanted.secrets := array['plain:' || rowbell.new_secret()];
  end if;
  added := rowbell.subscription_change(wanted.owner, rowbell.subscription_new(wanted.name, 'webhook', wanted.owner),
                                       wanted, in_change => false, with_templates => is_rehearsal);
  if wanted.state = 'paused' then
    perform rowbell.set_subscription_state_as(wanted.name, 'paused', rowbell.ticket_of(wanted.owner) collate "default");
  end if;
  if backfills then
    perform rowbell.backfill_start(wanted.owner, added, null, null);
  end if;
end $$;

-- INTERNAL for everybody. It checks its caller's rights itself.
-- Imports a batch, and returns a row for each line. A line's secrets may be sealed for the seal_id_new of its place in
-- the batch. A rehearsal stores nothing, and returns the error of each bad line as `problem`. Otherwise an error ends
-- the batch. One plan serves all lines: planning for each would take most of the time.
--   earlier      in a rehearsal, the new endpoints of the batches before
--   differences  NULL for a new endpoint
--   is_compared  true if the database has compared the secret. Operators get a sealed one, so that the CLI can
create or replace function rowbell.import_endpoints_as(
  lines jsonb, owner text, is_rehearsal boolean, earlier int, ticket text default rowbell.caller_ticket(),
  kept bigint default rowbell.lastval_kept())
returns table (name text, problem text, differences text[], is_compared boolean, seal_id uuid, sealed text)
language plpgsql security definer set search_path = pg_catalog, pg_temp set jit = off
set plan_cache_mode = force_generic_plan set enable_seqscan = off as $$
declare
  caller      constant name := rowbell.caller_of(ticket, 'rowbell.add_webhook');
  blank       constant rowbell.subscriptions :=
    rowbell.subscription_new(null, 'webhook', coalesce(owner::name, caller));
  sees_sealed constant boolean :=
    has_function_privilege(caller, 'rowbell.subscription_sealed_secrets'::regproc::oid, 'execute');
  by_scope    constant boolean := exists (select from rowbell.published p where p.tenant is not null);
  room        int;
  known       jsonb;                    -- the customers' endpoints, by the import_name of their URLs' digests
  rehearsed   text[] := '{}'::text[];   -- the lists of types that were stored on trial
  line        jsonb;
  place       bigint;
  wanted      rowbell.subscriptions;
  stored      rowbell.subscriptions;
begin
  perform rowbell.acts_as_check('rowbell', caller, blank.owner, 'the endpoints subscribe');
  perform rowbell.caller_granted(blank.owner, granted)
     from unnest('{rowbell.add_webhook,rowbell.portal_link}'::regproc[]) as granted;
  room := rowbell.owner_room(blank.owner) - greatest(earlier, 0);
  select jsonb_object_agg(rowbell.import_name(s.customer, s.scope, rowbell.url_digest(s.settings ->> 'url')), s.name)
    into known
    from (select distinct l ->> 'customer' as customer from jsonb_array_elements(lines) l) c
   cross join lateral (select * from rowbell.subscriptions t where t.customer = c.customer
                       offset 0) s   -- by the customer's index, and not by the owner's
   where s.owner = blank.owner;

  for line, place in select * from jsonb_array_elements(lines) with ordinality loop
    stored := null;
    problem := null;
    differences := null;
    begin
      wanted := rowbell.import_checked(blank, line, place, wanted.settings);
      select * into stored from rowbell.subscriptions s
       where s.name in (wanted.name, known ->> rowbell.import_name(wanted.customer, wanted.scope,
                                                                   rowbell.url_digest(wanted.settings ->> 'url')))
       order by s.name <> wanted.name limit 1;
      if stored.owner <> blank.owner then
        perform rowbell.refuse('rowbell', format(
          'it was imported for another role than %I: give that as --owner, or use subscription set-owner',
          blank.owner));
      elsif stored.id is not null then
        differences := rowbell.import_differences(stored, wanted, line -> 'options');
      else
        room := room - 1;
        perform rowbell.refuse('rowbell', format(
          'role %I would have more subscriptions than rowbell.installation.most_per_owner', blank.owner))
          where room < 0;
        -- Storing checks the rights to values, and the paths of templates. Both depend only on the line's types, unless
        -- its scope chooses the tables.
        if is_rehearsal and (not line ? 'types_passed' and wanted.types::text <> all (rehearsed)
                             or by_scope and (wanted.settings ? 'include' or wanted.condition is not null)) then
          perform rowbell.import_store(rowbell.import_on_trial(wanted), line #> '{options,backfill}' = 'true', true);
          rehearsed := rehearsed || wanted.types::text;
          raise sqlstate 'RBI00';
        end if;
      end if;
    exception
      when sqlstate 'RBI00' then null;
      when data_exception or program_limit_exceeded or syntax_error_or_access_rule_violation then
        if is_rehearsal is not true then
          raise;
        end if;
        problem := sqlerrm;
        stored := null;
    end;
    if stored.id is null and not is_rehearsal then   -- outside the block, so that it needs no subtransaction
      perform rowbell.import_store(wanted, line #> '{options,backfill}' = 'true', false);
    end if;
    name := case when problem is null then coalesce(stored.name, wanted.name) end;
    is_compared := stored.secrets[1] ^@ 'plain:' and wanted.secrets[1] ^@ 'plain:';
    seal_id := case when sees_sealed then stored.seal_id end;
    sealed := case when sees_sealed and stored.secrets[1] ^@ 'sealed:' then stored.secrets[1] end;
    return next;
  end loop;
  perform rowbell.lastval_put(kept);
end $$;
