-- rowbell.plan. A step often depends on earlier ones, as an index does on its tables. So a plan rehearses its steps: it
-- calls the functions that apply calls, which raise the same errors and warnings, and then rolls back.
--
-- A rehearsal makes no triggers and no capture functions, and deletes no jobs or documents. It runs with the rights of
-- the schema's owner, and passes the caller's name on as the member `caller` of each step.

-- Rehearses the step of a table. If an operator does not own the table, the schema's owner stands in.
create or replace function rowbell.rehearse_table(caller name, step jsonb) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  target      constant oid := (step ->> 'relation')::oid;
  actor       constant name := case when step ? 'denied' then current_user else caller end;
  publication rowbell.published;
begin
  if step ->> 'action' = 'remove' then
    perform rowbell.caller_granted(actor, 'rowbell.unpublish');
    publication := rowbell.published_of(target);
    delete from rowbell.published p where p.id = publication.id;
    return;
  end if;
  perform set_config('rowbell.followers', step ->> 'followers', true);
  perform rowbell.publish_as(target, step -> 'options', dry_run => false, ticket => rowbell.ticket_of(actor));
  if step -> 'locks' = 'true' then
    publication := rowbell.published_of(target);
    perform rowbell.plan_refuse(format('role %I may not create triggers on table %s', caller, t.target))
       from rowbell.publish_triggers(publication.id, target,
                                     rowbell.capture_mode(publication.capture, publication.include),
                                     publication.lastval) t
       join pg_class c on c.oid = t.target
      where not t.is_there and not step ? 'denied'
        and not (has_schema_privilege(caller, c.relnamespace, 'usage') and has_table_privilege(caller, c.oid, 'trigger')
                 and has_table_privilege(caller, c.oid, 'update, delete, truncate'));
    perform rowbell.publish_warn_foreign(target);
    -- This takes the place of the triggers in rowbell.published_candidates.
    update rowbell.published p set function_oid = 0
     where p.id = publication.id and rowbell.values_relation(publication.id) is null;
  end if;
end $$;

-- Rehearses the step of a subscription. Removing one would wait for its workers, so it is only moved out of the way.
create or replace function rowbell.rehearse_subscription(step jsonb) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  sample constant jsonb := '"sealed:2:0000000000000000:AA=="'::jsonb;
  path   text[];
begin
  if step ->> 'action' in ('remove', 'replace') then
    perform rowbell.caller_granted(step ->> 'caller', 'rowbell.remove_subscription');
    update rowbell.subscriptions s set name = gen_random_uuid(), owner = current_user
     where s.name = coalesce(step ->> 'stored_name', step ->> 'name');
    perform rowbell.apply_subscription(step || '{"action": "add"}') where step ->> 'action' = 'replace';
    return;
  end if;
  if step @> '{"action": "change", "seals": true}' then
    for path in select array['options', key] from unnest(rowbell.option_keys('secret')) key
                union all select '{rotation}' loop
      step := case when step #>> path = 'sealed:' then jsonb_set(step, path, sample) else step end;
    end loop;
  end if;
  perform rowbell.apply_subscription(step);
end $$;

-- True if the caller is an operator who looks at a step that another login will apply.
create or replace function rowbell.plan_is_review(caller name, file text, step jsonb) returns boolean
language sql stable
return rowbell.is_operator(caller) and (
  not has_function_privilege(caller, 'rowbell.publish'::text::regproc::oid, 'execute')
  or exists (select from rowbell.subscriptions s
              where s.name = step ->> 'stored_name' and not rowbell.acts_as(caller, s.owner))
  or exists (select from rowbell.managed m join rowbell.published_tables() p on p.id = m.published_id
              where m.file = plan_is_review.file and p.relation is not null and not rowbell.owns(caller, p.relation)));

-- Rehearses a step, and returns the members that it gains: its problem, or the right that a reviewer lacks.
create or replace function rowbell.rehearse_step(caller name, file text, step jsonb) returns jsonb
language plpgsql set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  hint   text;
  denial text;
begin
  if step ->> 'action' = 'none' then
    null;
  elsif step ->> 'relation' is not null then
    perform rowbell.rehearse_table(caller, step);
  elsif step ->> 'object' = 'subscription' then
    perform rowbell.rehearse_subscription(step);
  else
    perform rowbell.caller_granted(caller, 'rowbell.add_schedule')
      where step ->> 'object' = 'schedule' and step ->> 'action' <> 'remove';
    perform rowbell.apply_step(step);
  end if;
  perform rowbell.apply_table_as(file, (step ->> 'relation')::oid)
    where step ->> 'object' = 'table' and step ->> 'action' <> 'remove';
  return '{}'::jsonb;
exception
  when lock_not_available or transaction_rollback then
    raise;
  when others then
    get stacked diagnostics hint = pg_exception_hint;
    if sqlstate = '42501' and sqlerrm ~ '\mrole |permission denied' and rowbell.plan_is_review(caller, file, step) then
      denial := format('role %I cannot apply or fully check this: %s', caller, rowbell.plan_problem(sqlerrm, null));
      return jsonb_build_object('denied', denial, 'effects', step -> 'effects' || to_jsonb(denial));
    end if;
    return jsonb_build_object('problem', rowbell.remedy_as_entry(rowbell.plan_problem(sqlerrm, hint)));
end $$;

-- Begins a rehearsal, which lasts until its subtransaction is rolled back.
create or replace function rowbell.rehearsal_begin(steps jsonb) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform set_config('lock_timeout', '5s', true);
  perform pg_advisory_xact_lock(:LOCK_APPLY, 0);
  perform pg_advisory_xact_lock_shared(:LOCK_MIGRATION);   -- each migrate grants, which would collide with the ALTERs
  -- From here on, others may wait for us. In a deadlock we must be the first to give up.
  perform set_config('lock_timeout', '500ms', true), set_config('rowbell.rehearsal', rowbell.caller_ticket(), true);
  -- A dump of the schema has these numbers, so a plan must not use any up. An altered sequence is rolled back.
  if steps @? '$[*] ? (@.object == "table" || @.object == "type") ? (@.action == "add" || @.action == "change")' then
    alter sequence rowbell.published_id_seq increment by 1;
    alter sequence rowbell.event_types_id_seq increment by 1;
  end if;
end $$;

-- Returns the steps of a plan (rowbell.plan_steps) with what their rehearsal has found. Warns if it could not finish.
create or replace function rowbell.plan_as(
  document jsonb, prune boolean, adopt boolean, schemas name[] default current_schemas(false),
  ticket text default rowbell.caller_ticket(), kept bigint default rowbell.lastval_kept())
returns jsonb
language plpgsql security definer set search_path = pg_catalog, pg_temp
set jit = off set enable_seqscan = off set plan_cache_mode = force_generic_plan set exit_on_error = off as $$
declare
  caller  constant name := rowbell.caller_of(ticket, 'rowbell.plan_steps');
  give_up constant timestamptz := clock_timestamp() + interval '20 s';   -- the CLI ends a statement after 30 s
  steps   constant jsonb := rowbell.plan_steps(document, prune, adopt, schemas, rowbell.ticket_of(caller));
  gains   jsonb[] := '{}'::jsonb[];
  step    jsonb;
  reason  text;
begin
  perform rowbell.plan_warn_former(caller, coalesce(document ->> 'name', 'default'), steps);
  for step in select jsonb_path_query(steps, '$[*] ? (@.action == "none" && @.locks == true)') loop
    raise warning 'rowbell.plan: table % lacks auxiliary triggers, as after an upgrade: '
                  'writes wait while apply creates them', step ->> 'name';
  end loop;
  if steps @? '$[*].problem' or not steps @? '$[*] ? (@.action != "keep" && @.action != "none")' then
    return steps;
  elsif current_setting('transaction_read_only')::boolean then
    reason := 'the transaction is read-only';
  else
    begin
      perform rowbell.rehearsal_begin(steps);
      for step in select jsonb_array_elements(steps) loop
        reason := case when clock_timestamp() > give_up then 'there are too many' end;
        exit when reason is not null;
        gains := gains || case when step ->> 'action' <> 'keep' then rowbell.rehearse_step(
          caller, coalesce(document ->> 'name', 'default'), step || jsonb_build_object('caller', caller)) end;
      end loop;
      raise exception 'the rehearsal is over';
    exception
      when raise_exception then null;
      when lock_not_available or transaction_rollback then reason := 'another transaction is in the way';
    end;
    perform rowbell.lastval_put(kept);
  end if;
  if reason is not null then
    raise warning 'rowbell.plan: % of % steps were not tried out, because %: apply may find more errors and warnings',
      jsonb_array_length(steps) - cardinality(gains), jsonb_array_length(steps), reason;
  end if;
  return (select jsonb_agg(s.planned || coalesce(s.gain, '{}') order by s.place)
            from rows from (jsonb_array_elements(steps), unnest(gains)) with ordinality as s (planned, gain, place));
end $$;

-- PUBLIC
-- Returns what rowbell.apply would change, with its side effects, and raises the warnings and the error that it would
-- raise (docs/apply.md).
-- schemas: where tables without a schema are looked for; the default is the search_path.
create or replace function rowbell.plan(document jsonb, prune boolean default false, adopt boolean default false,
                                        schemas name[] default current_schemas(false))
returns table (action text, object text, name text, changes text[], effects text[])
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  return query
    select *
      from jsonb_to_recordset(rowbell.plan_checked(rowbell.plan_as(document, coalesce(prune, false), adopt, schemas)))
           as s (action text, object text, name text, changes text[], effects text[])
     where s.action <> 'none';
end $$;
