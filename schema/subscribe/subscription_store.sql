-- Adds and changes a subscription of any kind. subscription_check.sql explains `was`, `changes` and `wanted`.

-- Stores a checked subscription, and queues the work that it needs. Returns its id. For a new one, the caller checks
-- the owner's limit first: that counts the owner's subscriptions, so an import does it once for many.
create or replace function rowbell.subscription_store(
  caller name, was rowbell.subscriptions, wanted rowbell.subscriptions)
returns int
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  indexed text[] := '{}'::text[];
  may_mix constant boolean := wanted.scope is not null
                              and rowbell.reader_options(wanted) is distinct from rowbell.reader_options(was);
  scoped  text[] := '{}'::text[];
  tables  int[];
begin
  if was.id is null then
    insert into rowbell.subscriptions
        (name, kind, owner, types, scope, chosen_by, condition, ordered, "coalesce", settings, secrets, seal_id,
         own_alerts, customer, description)
      values (wanted.name, wanted.kind, wanted.owner, wanted.types, wanted.scope, wanted.chosen_by, wanted.condition,
              wanted.ordered, wanted."coalesce", wanted.settings, wanted.secrets,
              coalesce(wanted.seal_id, gen_random_uuid()), wanted.own_alerts, wanted.customer, wanted.description)
      on conflict (name) do nothing
      returning * into wanted;
    if not found then
      raise exception 'rowbell.add_%: there is a subscription named % already', was.kind, quote_literal(was.name)
        using errcode = 'duplicate_object';
    end if;
    insert into rowbell.subscription_state (subscription_id) values (wanted.id);
  else
    indexed := array(select p.name from rowbell.index_tables(was.id) p where was.kind = 'index');
    scoped := array(select p.name from unnest(case when may_mix then rowbell.scoped_tables(was) end) p);
    if (wanted.types, wanted.scope) is distinct from (was.types, was.scope) then
      tables := array(select t.id from rowbell.values_tables(was) t where rowbell.values_columns(was) <> '{}');
    end if;
    update rowbell.subscriptions s
       set types = wanted.types, scope = wanted.scope, chosen_by = wanted.chosen_by, condition = wanted.condition,
           ordered = wanted.ordered, "coalesce" = wanted."coalesce", settings = wanted.settings,
           secrets = wanted.secrets, own_alerts = wanted.own_alerts
     where s.id = was.id;
    if wanted.settings -> 'url' <> was.settings -> 'url' then
      update rowbell.subscription_state h set url_since = clock_timestamp() where h.subscription_id = was.id;
      perform rowbell.waits_end(array[was.id], 50000);
    end if;
  end if;
  -- These need the routes, which a trigger has just made.
  if may_mix then
    perform rowbell.scope_mix_refuse('subscription ' || wanted.name,
                                     rowbell.scope_mix(rowbell.scoped_tables(wanted), scoped));
  end if;
  if wanted.kind = 'index' then
    perform rowbell.index_follow_change(was, wanted, indexed);
  else
    perform rowbell.values_check(caller, was, wanted.id, tables);
    perform rowbell.borrowed_rights_check(caller, was) where was.id is not null;
    perform rowbell.objects_check(was, wanted.id);
    perform rowbell.worker_slots_add(wanted), rowbell.permits_add(wanted), rowbell.turns_follow_option(was, wanted)
      where wanted.kind in ('worker', 'pull');
    perform rowbell.broker_follow_topic(wanted) where wanted.kind = 'broker';
  end if;
  return wanted.id;
end $$;

-- Stores a subscription, and checks what it sends. Returns its id. The portal makes such checks for its whole offer.
--   in_change       a file or a command reads its problems (problems/changes.sql)
--   with_templates  false: an import has checked them once for many
create or replace function rowbell.subscription_change(
  caller name, was rowbell.subscriptions, wanted rowbell.subscriptions, in_change boolean,
  with_templates boolean default true)
returns int
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  compares constant boolean := not in_change and (rowbell.problems_basis(wanted), wanted.condition::text)
                                                 is distinct from (rowbell.problems_basis(was), was.condition::text);
  known    constant text[] := case when compares and was.id is not null
                                   then rowbell.change_begin(caller, (null, array[was.id])) end;
  stored   constant int := rowbell.subscription_store(caller, was, wanted);
begin
  select * into wanted from rowbell.subscriptions s where s.id = stored;
  perform rowbell.following_warn_changed(was, wanted), rowbell.templates_check_changed(was, wanted)
    where with_templates;
  perform rowbell.change_end(caller, (null, array[stored]), known, null, refused => 'error') where compares;
  perform rowbell.placeholders_check(was, wanted) where wanted.kind in ('webhook', 'broker');
  return stored;
end $$;

-- Returns the function add_KIND or set_KIND. A role needs the right to execute it, whichever way it calls.
create or replace function rowbell.subscription_function(verb text, kind text) returns regproc
language sql stable
return case when kind <> 'sse' and rowbell.kind_events(kind) is not null
            then to_regproc(format('rowbell.%s_%s', verb, kind)) end;

-- INTERNAL for everybody. Public functions call it with their caller's rights.
-- Returns the options of add_KIND together with its other arguments. Only webhooks and brokers have `url`.
create or replace function rowbell.subscription_arguments(
  kind text, url text, types text[], scope text, options jsonb, all_scopes boolean)
returns jsonb
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
declare
  arguments constant jsonb :=
    jsonb_build_object('types', types, 'scope', scope, 'all_scopes', all_scopes, 'seals', false)
    || case when kind in ('webhook', 'broker') then jsonb_build_object('url', url) else '{}' end;
  called    constant text := 'rowbell.add_' || kind;
begin
  options := coalesce(nullif(options, 'null'), '{}');
  perform rowbell.refuse(called, 'options must be a JSON object') where jsonb_typeof(options) <> 'object';
  perform rowbell.refuse(called, format('there is no option %L: it is an argument', key))
     from jsonb_object_keys(arguments) key where options ->> key is not null;
  return options || arguments;
end $$;

-- INTERNAL for everybody. It checks its caller's rights itself.
-- Does the work of add_KIND. `options` also has its other arguments. `secret` is a signing secret that was made here.
-- With "seals": true, which only the CLI passes, the secrets may be sealed for rowbell.seal_id_new(name).
create or replace function rowbell.subscription_add_as(
  kind text, name text, options jsonb, out id int, out secret text, in_change boolean default false,
  ticket text default rowbell.caller_ticket(), kept bigint default rowbell.lastval_kept())
language plpgsql security definer set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  caller constant name := rowbell.caller_of(ticket, rowbell.subscription_function('add', kind));
  blank  rowbell.subscriptions := rowbell.subscription_new(name, kind, caller);
  wanted rowbell.subscriptions;
begin
  id := rowbell.reset_take(caller, kind, name);
  if id is not null then
    perform rowbell.subscription_set_as(kind, name, rowbell.reset_changes(kind, options), in_change,
                                        rowbell.ticket_of(caller));
    perform rowbell.backfill_start(caller, id, null, null) where options -> 'backfill' = 'true';
    perform rowbell.lastval_put(kept);
    return;
  end if;
  blank.seal_id := case when options -> 'seals' = 'true' then rowbell.seal_id_new(name) end;
  wanted := rowbell.subscription_checked(caller, blank, options - 'seals');
  if rowbell.kind_secret(kind) = 'signing' and wanted.secrets = '{}' then
    secret := rowbell.new_secret();
    wanted.secrets := array['plain:' || secret];
  end if;
  perform rowbell.owner_limit_check(caller);
  id := rowbell.subscription_change(caller, blank, wanted, in_change);
  perform rowbell.backfill_start(caller, id, null, null) where options -> 'backfill' = 'true';
  perform rowbell.lastval_put(kept);
end $$;

-- INTERNAL for everybody. It checks its caller's rights itself.
-- Does the work of set_KIND. Returns false if the caller has no such subscription. kind NULL: whichever it has.
create or replace function rowbell.subscription_set_as(
  kind text, name text, changes jsonb, in_change boolean default false,
  ticket text default rowbell.caller_ticket(), kept bigint default rowbell.lastval_kept())
returns boolean
language plpgsql security definer set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  caller constant name := rowbell.caller_of(ticket);
  was    rowbell.subscriptions;
begin
  if kind is null then
    was := rowbell.subscription_find(caller, name);
    kind := case when not rowbell.is_internal(was) then rowbell.kind_set_as(was.kind) end;
  end if;
  if kind is null then
    return false;
  end if;
  perform rowbell.caller_granted(caller, rowbell.subscription_function('set', kind));
  perform rowbell.refuse('rowbell.set_' || kind, 'changes must be a JSON object')
    where jsonb_typeof(changes) is distinct from 'object';
  was := rowbell.subscription_find(caller, name, change => true);
  if rowbell.kind_set_as(was.kind) is distinct from kind then
    return false;
  end if;
  perform rowbell.changes_adopt(caller, was, changes);
  perform rowbell.subscription_change(caller, was, rowbell.subscription_checked(caller, was, changes), in_change);
  perform rowbell.lastval_put(kept);
  return true;
end $$;
