-- rowbell.apply carries out a plan. It runs as the caller, and each change needs the right to its own public function.

-- Notes that a file manages one of the caller's tables.
create or replace function rowbell.apply_table_as(
  file text, relation regclass, ticket text default rowbell.caller_ticket())
returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  caller constant name := rowbell.caller_of(ticket, 'rowbell.apply');
begin
  if not rowbell.is_operator(caller) and not rowbell.owns(caller, relation) then
    raise exception 'rowbell.apply: must be owner of table %', relation using errcode = 'insufficient_privilege';
  end if;
  insert into rowbell.managed (file, published_id) values (file, (rowbell.published_of(relation)).id)
    on conflict (published_id) do update set file = excluded.file;
end $$;

-- Notes that a file manages one of the caller's schedules.
create or replace function rowbell.apply_schedule_as(
  file text, name text, scope text, owner name, ticket text default rowbell.caller_ticket())
returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_variable
declare
  caller constant name := rowbell.caller_of(ticket, 'rowbell.apply');
begin
  update rowbell.timers t set file = file
   where t.key = name and coalesce(t.scope, '') = coalesce(rowbell.scope_named(scope), '') and t.owner = owner
     and t.cron is not null and rowbell.may_manage(caller, t.owner);
end $$;

-- Returns a subscription that the caller may put into a file, or raises an error.
create or replace function rowbell.apply_require(caller name, name text) returns rowbell.subscriptions
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  stored constant rowbell.subscriptions := rowbell.subscription_require(caller, name);
begin
  perform rowbell.plan_refuse('the stream is not part of a file') where stored.kind = 'sse';
  return stored;
end $$;

-- Notes that a file manages one of the caller's subscriptions, with the references and fingerprints of its entry.
create or replace function rowbell.apply_subscription_as(
  file text, name text, entry jsonb, ticket text default rowbell.caller_ticket())
returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  caller  constant name := rowbell.caller_of(ticket, 'rowbell.apply');
  stored  constant rowbell.subscriptions := rowbell.apply_require(caller, name);
  options constant jsonb := rowbell.plan_read_subscription(entry);
begin
  insert into rowbell.managed as m (file, subscription_id, sources, fingerprints, origin)
    values (file, stored.id, options -> 'references', rowbell.apply_fingerprints(null, options),
            rowbell.references_origin(caller, stored))
    on conflict (subscription_id) do update
      set file = excluded.file, sources = excluded.sources, origin = excluded.origin,
          fingerprints = rowbell.apply_fingerprints(m.fingerprints, options);
end $$;

-- Renames one of the caller's subscriptions, and notes its former name.
create or replace function rowbell.apply_rename_as(
  old_name text, new_name text, ticket text default rowbell.caller_ticket())
returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  caller constant name := rowbell.caller_of(ticket, 'rowbell.apply');
  stored constant rowbell.subscriptions := rowbell.apply_require(caller, old_name);
begin
  perform rowbell.refuse('rowbell.apply', rowbell.subscription_name_problem(new_name));
  update rowbell.subscriptions s set name = new_name where s.id = stored.id;
  update rowbell.managed m
     set fingerprints = coalesce(m.fingerprints, '{}')
                        || rowbell.former_name_fingerprint(old_name, rowbell.subscription_declared(stored))
   where m.subscription_id = stored.id;
end $$;

-- Returns how long the old secret of a subscription still signs after a rotation. A subscription that this transaction
-- has added gets no grace, because no receiver knows its first secret.
create or replace function rowbell.apply_grace_as(name text, ticket text default rowbell.caller_ticket())
returns interval
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  caller constant name := rowbell.caller_of(ticket, 'rowbell.apply');
begin
  return case when (rowbell.apply_require(caller, name)).created_at = now() then interval '0' else '24 hours' end;
end $$;

-- Notes that a file manages the object of a step. `entry` is a subscription's entry in the file.
create or replace function rowbell.apply_note(file text, step jsonb, entry jsonb) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  case step ->> 'object'
  when 'table' then
    perform rowbell.apply_table_as(file, (step ->> 'relation')::oid);
  when 'schedule' then
    perform rowbell.apply_schedule_as(file, step ->> 'name', step #>> '{options,scope}', step #>> '{options,owner}');
  else
    perform rowbell.apply_subscription_as(file, step ->> 'name', entry);
  end case;
end $$;

-- Carries out the step of a subscription. The CLI can seal a secret only for a subscription that exists, so it applies
-- a new one twice.
create or replace function rowbell.apply_subscription(step jsonb) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  name        constant text := step ->> 'name';
  stored_name constant text := coalesce(step ->> 'stored_name', name);
  action      constant text := step ->> 'action';
  options     constant jsonb := step -> 'options';
begin
  if step -> 'seals' = 'false' and (step ->> 'rotation' = 'sealed:' or exists (
       select from unnest(rowbell.secret_settings() || '{secret}') key where options ->> key = 'sealed:')) then
    raise warning 'rowbell.apply: sealed: alone is no credential, and is not stored for %. '
                  'Give the secret itself, or one that is sealed for the subscription (rowbell.seal_place)', name;
  end if;
  if action in ('remove', 'replace') then
    perform rowbell.apply_successor_as(stored_name, rowbell.step_ticket(step)) where action = 'remove';
    perform rowbell.remove_subscription_as(stored_name, rowbell.step_ticket(step));
  end if;
  if action in ('add', 'replace') then
    perform rowbell.subscription_add_as(step ->> 'kind', name, options, rowbell.step_ticket(step));
  elsif action = 'change' then
    perform rowbell.apply_rename_as(stored_name, name, rowbell.step_ticket(step)) where stored_name <> name;
    perform rowbell.subscription_set_as(step ->> 'kind', name, options, rowbell.step_ticket(step))
      where options <> '{}';
  end if;
  if step ->> 'rotation' <> 'sealed:' then
    perform rowbell.rotate_secret_as(name, rowbell.apply_grace_as(name, rowbell.step_ticket(step)),
                                     step ->> 'rotation', rowbell.step_ticket(step));
  end if;
  if step ->> 'owner' is not null then
    perform rowbell.set_subscription_owner_as(name, step ->> 'owner', rowbell.step_ticket(step));
  end if;
end $$;

-- Carries out a step.
create or replace function rowbell.apply_step(step jsonb) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if step ->> 'object' = 'type' then
    perform rowbell.declare_type_as(step ->> 'name', step #>> '{options,description}',
                                    step #> '{options,webhook}' = 'true', rowbell.step_ticket(step));
    perform rowbell.set_type_schema_as(step ->> 'name', step #> '{options,schema}', step #> '{options,example}',
                                       rowbell.step_ticket(step))
      where step -> 'sets_schema' = 'true';
  elsif step ->> 'object' = 'subscription' then
    perform rowbell.apply_subscription(step);
  elsif step ->> 'object' = 'schedule' then
    perform rowbell.apply_schedule(step);
  elsif step ? 'published' then
    perform rowbell.unpublish_dropped_as((step ->> 'published')::int, rowbell.step_ticket(step));
  elsif step ->> 'action' = 'remove' then
    perform rowbell.unpublish((step ->> 'relation')::oid);
  elsif step ->> 'action' <> 'none' or step -> 'locks' = 'true' then
    perform set_config('rowbell.followers', step ->> 'followers', true);
    perform rowbell.publish_table((step ->> 'relation')::oid, step -> 'options');
    perform set_config('rowbell.followers', '', true);
    if step ->> 'action' = 'none' then
      raise warning 'rowbell.apply: table % lacked auxiliary triggers, and has them now', step ->> 'name';
    end if;
  end if;
end $$;

-- PUBLIC
-- Makes the database match a document, in the caller's transaction, and returns what it changed (docs/apply.md). It
-- takes the same arguments as rowbell.plan. A table whose triggers change stays locked until the transaction ends.
create or replace function rowbell.apply(document jsonb, prune boolean default false, adopt boolean default false,
                                         schemas name[] default current_schemas(false))
returns table (action text, object text, name text, changes text[], effects text[])
language plpgsql set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_variable
declare
  step jsonb;
begin
  perform pg_advisory_xact_lock(:LOCK_APPLY, 0);
  for step in
      select jsonb_array_elements(
        rowbell.plan_checked(rowbell.plan_steps(document, nullif(prune, false), adopt, schemas))) loop
    action := step ->> 'action';
    object := step ->> 'object';
    name := step ->> 'name';
    changes := rowbell.call_texts(step, 'changes');
    effects := rowbell.call_texts(step, 'effects');
    perform rowbell.apply_step(step);
    if object <> 'type' and action <> 'remove' then
      perform rowbell.apply_note(coalesce(document ->> 'name', 'default'), step, document -> 'subscriptions' -> name);
    end if;
    if action <> 'none' then
      return next;
    end if;
  end loop;
end $$;
