-- rowbell.plan. A step often depends on earlier ones, as an index does on its tables. So a plan rehearses its steps: it
-- calls the functions that apply calls, which raise the same errors and warnings, and then rolls back.
--
-- A rehearsal makes no triggers and no capture functions, and deletes no jobs or documents. It runs with the rights of
-- the schema's owner, and makes tickets in the name of each step's caller.

-- Rehearses the step of a table. If an operator does not own the table, the schema's owner stands in.
create or replace function rowbell.rehearse_table(step rowbell.plan_step) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  caller      constant name := step.caller;
  actor       constant name := case when step.denied is null then caller else current_user end;
  publication rowbell.published;
begin
  if step.action = 'remove' then
    perform rowbell.caller_granted(actor, 'rowbell.unpublish');
    publication := rowbell.published_of(step.relation);
    delete from rowbell.published p where p.id = publication.id;
    return;
  end if;
  perform rowbell.publish_as(step.relation, step.options, dry_run => false, ticket => rowbell.ticket_of(actor));
  if step.locks then
    publication := rowbell.published_of(step.relation);
    perform rowbell.plan_refuse(format('role %I may not create triggers on table %s', caller, t.target))
       from rowbell.publish_triggers(publication.id, step.relation,
                                     rowbell.capture_mode(publication.capture, publication.include),
                                     publication.lastval) t
       join pg_class c on c.oid = t.target
      where not t.is_there and step.denied is null
        and not (has_schema_privilege(caller, c.relnamespace, 'usage') and has_table_privilege(caller, c.oid, 'trigger')
                 and has_table_privilege(caller, c.oid, 'update, delete, truncate'));
    perform rowbell.publish_warn_foreign(step.relation);
    -- This takes the place of the triggers in rowbell.published_candidates.
    update rowbell.published p set function_oid = 0
     where p.id = publication.id and rowbell.values_relation(publication.id) is null;
  end if;
end $$;

-- Rehearses the step of a subscription. Removing one would wait for its workers, so it is only moved out of the way.
create or replace function rowbell.rehearse_subscription(step rowbell.plan_step) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if step.action in ('remove', 'replace') then
    perform rowbell.caller_granted(step.caller, 'rowbell.remove_subscription');
    update rowbell.subscriptions s set name = gen_random_uuid(), owner = current_user
     where s.name = coalesce(step.stored_name, step.name);
    step.action := case step.action when 'replace' then 'add' else 'none' end;
  end if;
  perform rowbell.step_apply_subscription(step);
end $$;

-- True if the caller is an operator who looks at a step that another login will apply.
create or replace function rowbell.plan_is_review(step rowbell.plan_step) returns boolean
language sql stable
return rowbell.is_operator(step.caller) and (
  not has_function_privilege(step.caller, 'rowbell.publish'::text::regproc::oid, 'execute')
  or exists (select from rowbell.subscriptions s
              where s.name = step.stored_name and not rowbell.acts_as(step.caller, s.owner))
  or exists (select from rowbell.managed m join rowbell.published_tables() p on p.id = m.published_id
              where m.file = step.file and p.relation is not null and not rowbell.owns(step.caller, p.relation)));

-- Rehearses a step, and returns it with its problem, or with the right that a reviewer lacks. A refusal that names a
-- constraint holds for every login, so it is a problem for a reviewer too.
create or replace function rowbell.rehearse_step(step rowbell.plan_step) returns rowbell.plan_step
language plpgsql set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  hint     text;
  violated text;
  was      constant rowbell.object_types := case step.object when 'type' then rowbell.object_type_named(step.name) end;
begin
  if coalesce(step.broken, step.problem) is not null then
    return step;
  elsif step.action = 'none' and step.object = 'type' then   -- its tables must still suit its stored joins
    perform rowbell.object_type_check(was), rowbell.type_body_check('rowbell.plan', step.name);
  elsif step.action in ('none', 'keep', 'stop') then
    null;
  elsif step.relation is not null then
    perform rowbell.rehearse_table(step);
  elsif step.object = 'subscription' then
    perform rowbell.rehearse_subscription(step);
  elsif step.object = 'type' then
    perform rowbell.step_apply(step);
    step.effects := step.effects || rowbell.plan_track_effects(was, rowbell.object_type_named(step.name));
    if rowbell.entry_has_expressions(step.options -> 'source') then
      step := rowbell.plan_compute_rehearsed(step, was.source);
    end if;
  else
    perform rowbell.caller_granted(step.caller, 'rowbell.add_schedule')
      where step.object = 'schedule' and step.action <> 'remove';
    perform rowbell.step_apply(step);
  end if;
  perform rowbell.apply_note_as(step, null) where step.object = 'table' and step.action not in ('remove', 'keep');
  return step;
exception
  when lock_not_available or transaction_rollback then
    raise;
  when others then
    get stacked diagnostics hint = pg_exception_hint, violated = constraint_name;
    if sqlstate = '42501' and violated = '' and rowbell.plan_is_review(step) then
      step.denied := format('role %I cannot apply or fully check this: %s', step.caller,
                            rowbell.plan_problem(sqlerrm, null));
      step.effects := step.effects || step.denied;
    else
      step.problem := rowbell.plan_problem(sqlerrm, hint);
    end if;
    return step;
end $$;

-- Begins a rehearsal, which lasts until its subtransaction is rolled back.
create or replace function rowbell.rehearsal_begin(steps rowbell.plan_step[]) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform set_config('lock_timeout', '5s', true);
  perform pg_advisory_xact_lock(:LOCK_APPLY, 0);
  perform pg_advisory_xact_lock_shared(:LOCK_MIGRATION);   -- each migrate grants, which would collide with the ALTERs
  -- From here on, others may wait for us. In a deadlock we must be the first to give up.
  perform set_config('lock_timeout', '500ms', true), set_config('rowbell.rehearsal', rowbell.caller_ticket(), true);
  -- A dump of the schema has these numbers, so a plan must not use any up. An altered sequence is rolled back.
  if exists (select from unnest(steps) s where s.object in ('table', 'type') and s.action in ('add', 'change')) then
    alter sequence rowbell.published_id_seq increment by 1;
    alter sequence rowbell.event_types_id_seq increment by 1;
  end if;
end $$;

-- Warns of the joins that name a column by a former name, except in tables that have a step.
create or replace function rowbell.plan_warn_joins(reader text, settings jsonb, steps rowbell.plan_step[]) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  former record;
begin
  for former in
      select distinct p.relation, given, now
        from rowbell.join_nodes(settings) n cross join rowbell.published_named(n.name) p
       cross join unnest(n.columns) as given cross join rowbell.column_to_read(p, given) as now
       where now <> given and given <> all (coalesce(p.include, '{}'))
         and not exists (select from unnest(steps) s where s.relation = p.relation) loop
    raise warning 'rowbell.plan: % joins a column by a former name, which a new database would not know: '
                  'add %=% to the include of table %', reader, former.given, former.now, former.relation;
  end loop;
end $$;

-- Warns of what the application's migrations have done to the unchanged entries of a file. The CLI's apply silences the
-- warnings of its plan, because its steps repeat them. No step repeats these.
create or replace function rowbell.plan_warn_outdated(caller name, manager text, steps rowbell.plan_step[]) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp set client_min_messages = warning as $$
declare
  changing constant text[] := array(select s.object || ' ' || s.name from unnest(steps) s where s.action <> 'none');
begin
  perform rowbell.publish_warn_former(rowbell.published_of(t.relation))
     from rowbell.published p join rowbell.managed m on m.published_id = p.id
    cross join rowbell.values_relation(p.id) as t (relation)
    where p.renamed <> '{}' and m.file = manager and t.relation is not null
      and (rowbell.is_operator(caller) or rowbell.owns(caller, t.relation))
      and not exists (select from unnest(steps) s where s.relation = t.relation);
  perform rowbell.plan_warn_joins(r.name, r.settings, steps)
     from (select 'type ' || t.type, t.owner, o.settings
             from rowbell.object_types o join rowbell.event_types t on t.id = o.type_id where o.file = manager
           union all
           select 'subscription ' || s.name, s.owner, s.settings
             from rowbell.managed m join rowbell.subscriptions s on s.id = m.subscription_id
            where m.file = manager and s.kind = 'index') as r (name, owner, settings)
    where rowbell.may_manage(caller, r.owner) and r.name <> all (changing);
  perform rowbell.object_warn(caller, f.type, f.owner, f.problem) from rowbell.broken_types() f
    where (rowbell.object_type_named(f.type)).file = manager and rowbell.may_manage(caller, f.owner)
      and not exists (select from unnest(steps) s where s.object = 'type' and s.name = f.type)
    order by f.type;
  perform rowbell.subscription_warn_unread(s)
     from rowbell.managed m join rowbell.subscriptions s on s.id = m.subscription_id
    where m.file = manager and rowbell.may_manage(caller, s.owner) and 'subscription ' || s.name <> all (changing);
  perform rowbell.object_contradictions_warn(o)
     from rowbell.object_types o cross join rowbell.object_head(o) r
    where o.file = manager and rowbell.may_manage(caller, r.owner)
      and not exists (select from unnest(steps) s where s.object = 'type' and s.name = r.name)
    order by r.name;
end $$;

-- Warns about the unchanged entries of a file, and of missing auxiliary triggers.
create or replace function rowbell.plan_warn(caller name, manager text, steps rowbell.plan_step[]) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  lacking text;
begin
  perform rowbell.plan_warn_outdated(caller, manager, steps);
  for lacking in select s.name from unnest(steps) s where s.action = 'none' and s.locks loop
    raise warning 'rowbell.plan: table % lacks auxiliary triggers, as after an upgrade: '
                  'writes wait while apply creates them', lacking;
  end loop;
end $$;

-- Returns the steps of a document, with what their rehearsal has found. Warns if that could not finish.
create or replace function rowbell.plan_rehearsed(
  caller name, document jsonb, schemas name[], steps rowbell.plan_step[], kept bigint)
returns rowbell.plan_step[]
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  give_up constant timestamptz := clock_timestamp() + interval '20 s';   -- other changes of the setup wait meanwhile
  tried   rowbell.plan_step[] := '{}'::rowbell.plan_step[];
  step    rowbell.plan_step;
  reason  text;
  done    int := 0;
  known   text[];
  is_refused boolean := exists (select from unnest(steps) s where s.problem is not null and s.broken is null);
begin
  perform rowbell.plan_warn(caller, coalesce(document ->> 'name', 'default'), steps);
  if exists (select from unnest(steps) s where s.problem is not null and s.broken is null and s.object = 'table') then
    return steps;
  end if;
  perform rowbell.plan_tell_frameworks(document, schemas);
  if not exists (select from unnest(steps) s where s.action not in ('keep', 'none')
                                                   or s.problem is not null and s.object = 'type') then
    return rowbell.plan_with_problems(caller, document, schemas, rowbell.plan_with_grants(caller, document, steps),
                                      known => null);
  elsif current_setting('transaction_read_only')::boolean then
    reason := 'the transaction is read-only';
  else
    begin
      perform rowbell.rehearsal_begin(steps);
      known := rowbell.change_begin(caller, rowbell.document_entries(caller, document, with_others => true));
      foreach step in array steps loop
        reason := case when clock_timestamp() > give_up then 'there are too many' end;
        exit when reason is not null;
        if rowbell.plan_leader_is_refused(step, tried || steps) then
          is_refused := true;
        elsif not is_refused or step.object in ('table', 'type') then   -- the others could fail only as a consequence
          step := rowbell.rehearse_step(step);
        end if;
        if step.object = 'type' and step.problem is not null then
          tried := tried || array(select rowbell.plan_type_problems(step, document -> 'types' -> step.entry));
          is_refused := is_refused or step.action is not distinct from 'add';
        else
          tried := tried || step;
        end if;
        done := done + 1;
      end loop;
      if reason is null then
        tried := case when is_refused then tried else rowbell.plan_with_grants(caller, document, tried) end;
        tried := rowbell.plan_with_problems(caller, document, schemas, tried, known, not is_refused and not exists (
          select from unnest(tried) s
           where s.denied is not null or s.problem is not null and s.action <> 'none' and s.broken is null));
      end if;
      raise exception 'the rehearsal is over';
    exception
      when raise_exception then null;
      when lock_not_available or transaction_rollback then reason := 'another transaction is in the way';
    end;
    perform rowbell.lastval_put(kept);
  end if;
  tried := rowbell.plan_with_broken(tried, document) || steps[done + 1:];
  if reason is null then
    return array(select jsonb_populate_record(s, '{"is_checked": true}') from unnest(tried) s);
  end if;
  raise warning 'rowbell.plan: % of % steps were not tried out, because %: apply may find more errors and warnings',
    cardinality(steps) - done, cardinality(steps), reason;
  return rowbell.plan_with_grants(caller, document, tried);
end $$;

-- INTERNAL for everybody. It checks its caller's rights itself.
-- Returns a plan as rowbell.plan_steps does, after its rehearsal.
create or replace function rowbell.plan_as(
  document jsonb, prune boolean, adopt boolean, schemas name[] default current_schemas(false),
  is_whole boolean default false,
  ticket text default rowbell.caller_ticket(), kept bigint default rowbell.lastval_kept())
returns jsonb
language plpgsql security definer set search_path = pg_catalog, pg_temp
set jit = off set enable_seqscan = off set plan_cache_mode = force_generic_plan set exit_on_error = off as $$
declare
  caller constant name := rowbell.caller_of(ticket, 'rowbell.plan_steps');
  steps  rowbell.plan_step[] :=
    rowbell.plan_with_broken(rowbell.plan_of(caller, document, prune, adopt, schemas, is_whole), document);
begin
  perform set_config('rowbell.grantor', caller, true);
  steps := rowbell.plan_rehearsed(caller, document, schemas, steps, kept);
  perform set_config('rowbell.grantor', '', true);
  return to_jsonb(steps);
end $$;

-- PUBLIC for record, publish, subscribe, index, operator.
-- Returns what rowbell.apply would change, with its side effects, and raises the warnings and the error that it would
-- raise (docs/setup/apply.md).
-- schemas: where tables without a schema are looked for; the default is the search_path.
create or replace function rowbell.plan(document jsonb, prune boolean default false, adopt boolean default false,
                                        schemas name[] default current_schemas(false))
returns table (action text, object text, name text, changes text[], effects text[])
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  return query
    select *
      from jsonb_to_recordset(rowbell.plan_checked(rowbell.plan_examined(
             rowbell.plan_as(document, coalesce(prune, false), adopt, schemas))))
           as s (action text, object text, name text, changes text[], effects text[])
     where s.action <> 'none';
end $$;
