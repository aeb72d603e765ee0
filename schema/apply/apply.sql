-- rowbell.apply carries out a plan. It runs as the caller, and each change needs the right to its own public function.

-- Returns a subscription that the caller may put into a file, or raises an error.
create or replace function rowbell.apply_require(caller name, name text) returns rowbell.subscriptions
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  stored constant rowbell.subscriptions := rowbell.subscription_require(caller, name);
begin
  perform rowbell.plan_refuse(case stored.kind when 'sse' then 'the stream' else 'a builder' end
                              || ' is not part of a file') where rowbell.is_internal(stored);
  return stored;
end $$;

-- INTERNAL for everybody. It checks its caller's rights itself.
-- Notes that a file manages the object of a step, which must be the caller's. For a subscription, it also stores the
-- references and fingerprints of its `entry`. For an edit that the CLI has left out, it only alerts. It takes over
-- a type whose step has an `owner`, and stops a subscription or lets it go on (file_entries.sql).
create or replace function rowbell.apply_note_as(
  step rowbell.plan_step, entry jsonb, ticket text default rowbell.caller_ticket())
returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  caller constant name := rowbell.caller_of(ticket, 'rowbell.apply');
  stored rowbell.subscriptions;
begin
  if step.action = 'keep' and step.deletes is not null then
    perform rowbell.apply_alert_kept(caller, step);
  elsif step.object = 'table' then
    if not rowbell.is_operator(caller) and not rowbell.owns(caller, step.relation) then
      raise exception 'rowbell.apply: must be owner of table %', step.relation::regclass
        using errcode = 'insufficient_privilege';
    end if;
    insert into rowbell.managed (file, published_id) values (step.file, (rowbell.published_of(step.relation)).id)
      on conflict (published_id) do update set file = excluded.file;
    perform rowbell.derived_store(step.relation, step.derived);
  elsif step.object = 'type' then
    perform rowbell.type_take_over(caller, step.name) where step.owner is not null;
    update rowbell.object_types o set file = step.file, settings = rowbell.settings_applied(o)
      from rowbell.event_types t
     where t.id = o.type_id and t.type = step.name and rowbell.may_manage(caller, t.owner);
    if found and step.action = 'none' then   -- no other call has checked it since its tables were changed
      perform rowbell.refuse('rowbell.apply', format('type %s: ', step.name) || rowbell.object_problem(o)),
              rowbell.object_warn(caller, step.name, caller, rowbell.object_missing_rights(o))
         from rowbell.object_type_named(step.name) o;
    end if;
  elsif step.object = 'schedule' then
    update rowbell.timers t set file = step.file
     where t.key = step.name and coalesce(t.scope, '') = coalesce(rowbell.scope_named(step.options ->> 'scope'), '')
       and t.owner = (step.options ->> 'owner')::name and t.cron is not null and rowbell.may_manage(caller, t.owner);
  elsif step.action = 'stop' then
    update rowbell.subscriptions s set left_at = coalesce(s.left_at, clock_timestamp())
     where s.id = (select (rowbell.apply_require(caller, step.name)).id)
       and exists (select from rowbell.managed m where m.subscription_id = s.id);
  else
    stored := rowbell.apply_require(caller, step.name);
    update rowbell.subscriptions s set left_at = null where s.id = stored.id and s.left_at is not null;
    perform rowbell.jobs_wake(array[stored.id], 0) where found;
    entry := rowbell.plan_read_subscription(entry);
    insert into rowbell.managed as m (file, subscription_id, sources, fingerprints, origin, derived)
      values (step.file, stored.id, entry -> 'references', rowbell.apply_fingerprints(null, entry),
              rowbell.references_origin(caller, stored), rowbell.plan_kept_format(stored, entry))
      on conflict (subscription_id) do update
        set file = excluded.file, sources = excluded.sources, origin = excluded.origin,
            fingerprints = rowbell.apply_fingerprints(m.fingerprints, entry),
            derived = excluded.derived;
  end if;
end $$;

-- INTERNAL for everybody. It checks its caller's rights itself.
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

-- INTERNAL for everybody. Public functions call it with their caller's rights.
-- Carries out the step of a subscription.
create or replace function rowbell.step_apply_subscription(step rowbell.plan_step) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  stored_name constant text := coalesce(step.stored_name, step.name);
begin
  if step.action in ('remove', 'replace') then
    perform rowbell.remove_subscription_as(stored_name, rowbell.ticket_of(step.caller));
  end if;
  if step.action in ('add', 'replace') then
    perform rowbell.subscription_add_as(step.kind, step.name, step.options || jsonb_build_object('seals', step.seals),
                                        in_change => true, ticket => rowbell.ticket_of(step.caller));
  elsif step.action = 'change' then
    perform rowbell.apply_rename_as(stored_name, step.name, rowbell.ticket_of(step.caller))
      where stored_name <> step.name;
    perform rowbell.subscription_set_as(step.kind, step.name, step.options, true, rowbell.ticket_of(step.caller))
      where step.options <> '{}';
  end if;
  if step.rotation is not null then
    perform rowbell.rotate_secret_as(step.name, '24 hours', step.rotation, rowbell.ticket_of(step.caller));
  end if;
  if step.owner is not null then
    perform rowbell.set_subscription_owner_as(step.name, step.owner, rowbell.ticket_of(step.caller));
  end if;
end $$;

-- INTERNAL for everybody. Public functions call it with their caller's rights.
-- Carries out a step.
create or replace function rowbell.step_apply(step rowbell.plan_step) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if step.object = 'type' then
    perform rowbell.apply_note_as(step, null, rowbell.ticket_of(step.caller)) where step.owner is not null;
    -- A type for webhooks may have no private source, not even between two of these calls.
    perform rowbell.declare_type_as(step.name, step.options ->> 'description', step.options -> 'webhook' = 'true',
                                    rowbell.ticket_of(step.caller))
      where step.action = 'add' or step.action = 'change' and step.options -> 'webhook' = 'false';
    perform rowbell.compute_install(rowbell.set_type_source_as(step.name, nullif(step.options -> 'source', 'null'),
                                                               rowbell.ticket_of(step.caller)))
      where step.action <> 'none' and step.options ? 'source';
    perform rowbell.declare_type_as(step.name, step.options ->> 'description', true, rowbell.ticket_of(step.caller))
      where step.action = 'change' and step.options -> 'webhook' = 'true';
    perform rowbell.set_type_schema_as(step.name, wanted -> 'schema', wanted -> 'example',
                                       checks_body => false, ticket => rowbell.ticket_of(step.caller))
       from (select case when step.sets_schema then '{"schema": null, "example": null}' || step.options end) w (wanted)
      where step.sets_schema or step.options -> 'source' <> 'null';
    perform rowbell.set_type_body_as(step.name, step.options ->> 'body', rowbell.ticket_of(step.caller))
      where step.options ? 'body';
  elsif step.object = 'subscription' then
    perform rowbell.step_apply_subscription(step);
  elsif step.object = 'schedule' then
    perform rowbell.cancel_timer(step.timer, ticket => rowbell.ticket_of(step.caller)) where step.timer is not null;
    if step.action in ('add', 'change') then
      perform rowbell.add_schedule(
        step.name, o ->> 'cron', o ->> 'type', coalesce(o ->> 'zone', 'UTC'), o -> 'data', o ->> 'scope',
        o ->> 'subject', (o ->> 'catch_up')::int, (o ->> 'owner')::name, ticket => rowbell.ticket_of(step.caller))
         from (select step.options) as given (o);
      perform rowbell.set_schedule(
        step.name, jsonb_build_object('latest_only', step.options -> 'latest_only'), step.options ->> 'scope',
        (step.options ->> 'owner')::name, ticket => rowbell.ticket_of(step.caller));
    end if;
  elsif step.published is not null then
    perform rowbell.unpublish_dropped_as(step.published, rowbell.ticket_of(step.caller));
  elsif step.action = 'remove' then
    perform rowbell.unpublish(step.relation);
  elsif step.action <> 'none' or step.locks then
    -- Only publish_as takes the option `followers`. publish_table then has just the triggers left to make.
    perform rowbell.publish_as(step.relation, step.options, dry_run => false) where step.options ? 'followers';
    perform rowbell.publish_exactly(step.relation, step.options - 'followers');
    if step.action = 'none' then
      raise warning 'rowbell.apply: table % lacked auxiliary triggers, and has them now', step.name;
    end if;
  end if;
end $$;

-- INTERNAL for record, publish, subscribe, index, operator.
-- Does the work of rowbell.apply, and refuses new problems down to the severity `refused`. The CLI applies each step
-- as a document, with NULL if its plan has checked the whole file. Its planner settings are those of plan_as, so the
-- steps reuse the query plans of their rehearsal.
create or replace function rowbell.apply_document(
  document jsonb, prune boolean, adopt boolean, schemas name[], refused rowbell.severity)
returns table (action text, object text, name text, changes text[], effects text[])
language plpgsql set search_path = pg_catalog, pg_temp
set jit = off set enable_seqscan = off set plan_cache_mode = force_generic_plan as $$
declare
  steps rowbell.plan_step[];
  step  rowbell.plan_step;
  known text[];
begin
  perform pg_advisory_xact_lock(:LOCK_APPLY, 0), set_config('rowbell.grantor', current_user, true);
  steps := array(select s from jsonb_populate_recordset(null::rowbell.plan_step, rowbell.plan_checked(
                   rowbell.plan_steps(document, nullif(prune, false), adopt, schemas))) s);
  known := case when refused is not null and steps <> '{}' then rowbell.apply_check(document, schemas, null, null) end;
  perform rowbell.apply_entries_as(document) where prune;
  foreach step in array steps loop
    if step.object = 'subscription' and step.action in ('remove', 'replace') then
      -- The CLI prunes one entry at a time, without `prune`.
      perform rowbell.apply_removal_as(coalesce(step.stored_name, step.name),
                                       prune or current_setting('rowbell.drops_jobs', true) = 'false',
                                       step.action = 'replace', rowbell.ticket_of(step.caller));
    end if;
    perform rowbell.step_apply(step);
    if step.action <> 'remove' then
      perform rowbell.apply_note_as(step, document #> array['subscriptions', step.name]);
    end if;
  end loop;
  perform rowbell.apply_check(document, schemas, known, refused) where known is not null;
  -- Without prune, a document that has no pattern may be only a part of its file, as each step of the CLI is.
  if prune or exists (select from jsonb_object_keys(document -> 'tables') as entry where strpos(entry, '*') > 0) then
    perform rowbell.apply_patterns_as(document, schemas);
  end if;
  steps := rowbell.apply_find_grants(document, steps);
  perform rowbell.apply_grants(steps), set_config('rowbell.grantor', '', true);
  return query select s.action, s.object, s.name, s.changes, s.effects from unnest(steps) s where s.action <> 'none';
end $$;

-- PUBLIC for record, publish, subscribe, index, operator.
-- Makes the database match a document, in the caller's transaction, and returns what it changed (docs/setup/apply.md).
-- It takes the same arguments as rowbell.plan. A table whose triggers change stays locked until the transaction ends.
create or replace function rowbell.apply(document jsonb, prune boolean default false, adopt boolean default false,
                                         schemas name[] default current_schemas(false))
returns table (action text, object text, name text, changes text[], effects text[])
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  return query select * from rowbell.apply_document(document, prune, adopt, schemas, refused => 'early');
end $$;
