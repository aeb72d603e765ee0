-- A command that declares a table, a type's source or a subscription stands for a document: the command's entry, and
-- the caller's stored entries that depend on it. It derives options (plan_derived.sql) and refuses new problems
-- (problems/changes.sql) as apply would for that document. But it makes no file manage anything.
--
-- The CLI calls command_begin, makes its change, and calls command_end, all in one transaction. The first only
-- adds derived options, and the second removes those that nothing needs any more. Triggers are made last, so that
-- writers wait only for them.

-- Returns the entry of a publication with some changes, and without its derived options.
create or replace function rowbell.command_table_entry(was rowbell.published, changes jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  written constant rowbell.published := rowbell.published_written(was);
  stored  jsonb := '{}'::jsonb;
begin
  if was.id is not null then
    stored := rowbell.published_options(written)
              || jsonb_build_object('include', rowbell.published_include(written, as_given => true));
  end if;
  if written.net and changes ?| '{include,capture,key}' then   -- it is the default, wherever it can be
    stored := stored - 'net';
  end if;
  return jsonb_strip_nulls(stored || changes);
end $$;

-- Returns what apply would derive for a table with the entry `given`, and the options that it would publish. `asked` is
-- a document with a type or a subscription that is not stored yet.
create or replace function rowbell.command_derived(
  caller name, was rowbell.published, given jsonb, asked jsonb, out derived jsonb, out options jsonb)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  stored constant jsonb := (   -- a document with the caller's types that read the table
    select jsonb_build_object('tables', '{}'::jsonb, 'types',
                              coalesce(jsonb_object_agg(h.name, rowbell.source_written(o.source)), '{}'))
      from rowbell.object_types o cross join rowbell.object_head(o) h
     where coalesce(given ->> 'name', (select c.relname::text from pg_class c where c.oid = was.relation))
           = any (rowbell.object_tables(o)) and rowbell.may_manage(caller, h.owner));
begin
  derived := rowbell.plan_derived(
    was.relation, given, rowbell.plan_object_types(stored, '{}') || rowbell.plan_object_types(asked, '{}'),
    array(select f from rowbell.plan_followers(asked, '{}') f), stored, prune => false);
  options := rowbell.plan_table_options(given, derived);
end $$;

-- True if a role may change the options of a table.
create or replace function rowbell.may_publish(caller name, relation oid) returns boolean
language sql stable
return rowbell.owns(caller, relation)
       and has_function_privilege(caller, 'rowbell.publish'::text::regproc::oid, 'execute');

-- Returns the caller's tables among these whose derived options must change, with all their options.
create or replace function rowbell.command_steps(caller name, tables oid[], asked jsonb)
returns table (relation oid, derived jsonb, options jsonb)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return query
    select t, d.derived, d.options
      from (select u from unnest(tables) as u where rowbell.may_publish(caller, u) offset 0) as o (t)
     cross join rowbell.published_of(t) was
     cross join rowbell.command_derived(caller, was, rowbell.command_table_entry(was, '{}'), asked) d
     cross join rowbell.plan_written(t, d.options) wanted
     where was.id is not null
       and (d.derived <> rowbell.published_derived(was)
            or d.derived <> '{}'   -- an SQL function may have taken one away
               and (was.include, was.net, was.watch) is distinct from (wanted.include, wanted.net, wanted.watch));
end $$;

-- Returns the tables whose derived options can depend on the entry of a type or a subscription, now or after a change.
create or replace function rowbell.command_tables(object text, name text, asked jsonb) returns oid[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_variable
begin
  if object = 'type' then
    return array(select distinct p.relation::oid
                   from unnest(rowbell.plan_object_types(asked, '{}') || rowbell.object_type_named(name)) o
                  cross join unnest(rowbell.object_tables(o)) as t cross join rowbell.published_named(t) p
                  where p.relation is not null);
  end if;
  return array(select distinct p.relation::oid
                 from (select f from rowbell.plan_followers(asked, '{}') f
                       union all select s from rowbell.subscriptions s where s.name = name) as r (reader)
                 join rowbell.published w on w.watch is not null
                cross join lateral (select * from rowbell.published_tables() t where t.id = w.id offset 0) p
                where p.relation is not null and exists (select from rowbell.columns_followed(r.reader, p)));
end $$;

-- Returns the caller's entries among these, with its subscriptions that get these types. Those of customers are left
-- out.
create or replace function rowbell.command_entries(caller name, given rowbell.entries) returns rowbell.entries
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  own constant int[] := array(select t.id from rowbell.event_types t
                               where t.id = any (given.types) and rowbell.may_manage(caller, t.owner));
begin
  return (own, array(
    select s.id from rowbell.subscriptions s
     where s.id = any (given.subscriptions || array(select r.subscription_id from rowbell.routes r
                                                     where r.type_id = any (own)))
       and s.customer is null and rowbell.may_manage(caller, s.owner) and not rowbell.is_internal(s)
       and not rowbell.subscription_is_customers(caller, s)))::rowbell.entries;
end $$;

-- Refuses to take columns out of a table's include if only a file could let these entries follow. A type without
-- `columns` would go on sending them. The tables of tenants change one by one, so a rule would stop only the last.
create or replace function rowbell.command_check_include(
  was rowbell.published, written rowbell.published, entries rowbell.entries)
returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  removed constant text[] := array(select unnest(rowbell.object_default_fields(was))
                                   except select unnest(rowbell.included_names(written)));
begin
  perform rowbell.change_refuse('type ' || (rowbell.object_head(o)).name, format(
            'it has no `columns`, so its objects would still have %s', string_agg(c, ', ')))
     from rowbell.object_types o cross join unnest(rowbell.call_texts(o.settings, 'fields')) as c
    where o.type_id = any (entries.types) and o.source ->> 'from' = was.name and not o.source ? 'columns'
      and c = any (removed) group by o.type_id, o;
  perform rowbell.change_refuse('subscription ' || s.name, 'its condition reads the column ' || c)
     from rowbell.subscriptions s cross join unnest(s.condition_columns) as c
    where s.id = any (entries.subscriptions) and was.tenant is not null and c = any (removed);
end $$;

-- Begins the command for a table. `changes` has the given options, and gets the derived ones.
create or replace function rowbell.command_begin_table(caller name, relation oid, changes jsonb) returns jsonb
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  was      rowbell.published := rowbell.published_of(relation);
  entries  rowbell.entries;
  planned  record;
  wanted   rowbell.published;
begin
  if rowbell.may_publish(caller, relation) is not true then
    return jsonb_build_object('changes', changes);   -- publish says why
  end if;
  perform rowbell.publish_check_json('rowbell.publish', changes);
  if was.id is null then
    was := rowbell.published_abandoned(
      coalesce(changes ->> 'name', (select c.relname from pg_class c where c.oid = relation)), relation);
  elsif changes <> '{"webhook": false}' then   -- no reader may delay the end of a leak
    entries := rowbell.command_entries(caller, rowbell.table_readers(was));
    -- If a migration has dropped a column, the command only takes note of what the subscriptions have lost already.
    if was.scope_lost or rowbell.published_settings(was) -> 'lost' <> 'null' then
      entries.subscriptions := null;
    end if;
    perform rowbell.command_check_include(
      was, rowbell.plan_written(relation, rowbell.command_table_entry(was, changes)), entries)
      where changes ? 'include';
  end if;
  planned := rowbell.command_derived(caller, was, rowbell.command_table_entry(was, changes), '{}');
  if planned.derived <> '{}' or rowbell.published_derived(was) <> '{}' then
    wanted := rowbell.plan_written(relation, planned.options);
    changes := changes || jsonb_build_object('include', coalesce(planned.options -> 'include', '[]'),
                                             'watch', planned.options -> 'watch', 'net', wanted.net);
  end if;
  -- No lock is held yet. With `tables`, the end derives again, and so for a type that was declared meanwhile.
  return jsonb_build_object(
    'relation', relation, 'derived', planned.derived, 'entries', entries, 'tables', array[relation],
    'changes', changes || jsonb_build_object('followers', array(
      select jsonb_build_object('type', t.type) from rowbell.event_types t where t.id = any (entries.types))));
end $$;

-- Publishes the tables of command_steps, except for their triggers, and returns them.
create or replace function rowbell.command_publish(caller name, tables oid[], asked jsonb) returns oid[]
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  changed oid[] := '{}'::oid[];
  step    record;
begin
  if exists (select from rowbell.command_steps(caller, tables, asked)) then
    perform rowbell.lock_gently('{}', 'share row exclusive');   -- or we could undo a concurrent change
    for step in select * from rowbell.command_steps(caller, tables, asked) loop
      perform rowbell.derived_store(step.relation, step.derived);
      perform rowbell.publish_as(step.relation, step.options, dry_run => false, ticket => rowbell.ticket_of(caller));
      changed := changed || step.relation;
    end loop;
  end if;
  return changed;
end $$;

-- Begins the command for a type or a subscription: its tables get what it will need. A warning would be about the
-- entry that is still to be changed.
create or replace function rowbell.command_begin_reader(caller name, object text, name text, entry jsonb) returns jsonb
language plpgsql set search_path = pg_catalog, pg_temp set client_min_messages = error as $$
declare
  asked  constant jsonb := jsonb_build_object('tables', '{}'::jsonb, object || 's', jsonb_build_object(name, entry));
  tables constant oid[] := rowbell.command_tables(object, name, asked);
begin
  return jsonb_build_object('tables', tables, 'changed', rowbell.command_publish(caller, tables, asked));
end $$;

-- Returns the entries whose problems a command reads. The caller can have changed `begun`.
create or replace function rowbell.command_examined(caller name, begun jsonb) returns rowbell.entries
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return (array(select t.id from rowbell.event_types t
                 where (t.id = any (rowbell.call_texts(begun -> 'entries', 'types')::int[])
                        or t.type = case begun ->> 'object' when 'type' then begun ->> 'name' end)
                   and rowbell.may_manage(caller, t.owner)),
          array(select s.id from rowbell.subscriptions s
                 where (s.id = any (rowbell.call_texts(begun -> 'entries', 'subscriptions')::int[])
                        or s.name = case begun ->> 'object' when 'subscription' then begun ->> 'name' end)
                   and rowbell.may_manage(caller, s.owner)))::rowbell.entries;
end $$;

-- INTERNAL for everybody. It checks its caller's rights itself.
-- Begins a command, and returns what command_end needs. For a table, `changes` in the result are those to publish.
--   object  table, type or subscription
--   name    for a table, its oid
--   entry   the given options of a table or a subscription, or the whole source of a type
create or replace function rowbell.command_begin(
  object text, name text, entry jsonb, ticket text default rowbell.caller_ticket())
returns jsonb
language plpgsql security definer set search_path = pg_catalog, pg_temp
set jit = off set enable_seqscan = off set plan_cache_mode = force_generic_plan as $$
#variable_conflict use_variable
declare
  caller constant name := rowbell.caller_of(ticket);
  begun  jsonb := '{}'::jsonb;
begin
  if object = 'table' then
    begun := rowbell.command_begin_table(caller, name::oid, entry);
  elsif object = 'type' then
    perform rowbell.caller_granted(caller, 'rowbell.set_type_source');
    begun := rowbell.command_begin_reader(caller, object, name, coalesce(entry, '{}')) || jsonb_build_object(
      'entries', rowbell.command_entries(caller, (array(   -- the type and its followers
        select t.id from rowbell.event_types t where t.type = name
        union all select o.type_id from rowbell.object_types o where o.source ->> 'of' = name), null)));
  elsif entry ?| '{types,condition,columns,join}'
        and exists (select from rowbell.published p where p.watch is not null) then
    begun := rowbell.command_begin_reader(caller, 'subscription', name, jsonb_strip_nulls(coalesce(
      (select rowbell.subscription_declared(s) from rowbell.subscription_find(caller, name) s where s.id is not null),
      '{}') || entry));
  end if;
  begun := begun || jsonb_build_object('object', object, 'name', name);
  return begun || jsonb_build_object('known', rowbell.change_begin(caller, rowbell.command_examined(caller, begun)));
end $$;

-- INTERNAL for everybody. It checks its caller's rights itself.
-- Ends a command: refuses the problems that it has made. Returns the tables that the caller must then give their
-- triggers, by publish_exactly with these options. Each row has the `locks` that all of them need: if they were taken
-- one by one, the writers of the first table would wait for as long as another is busy.
create or replace function rowbell.command_end(begun jsonb, ticket text default rowbell.caller_ticket())
returns table (relation oid, options jsonb, locks oid[])
language plpgsql security definer set search_path = pg_catalog, pg_temp
set jit = off set enable_seqscan = off set plan_cache_mode = force_generic_plan as $$
declare
  caller  constant name := rowbell.caller_of(ticket);
  own     constant oid := (select t from cast(begun ->> 'relation' as oid) as t where rowbell.may_publish(caller, t));
  tables  oid[];
  changed rowbell.published[];
begin
  perform rowbell.derived_store(own, begun -> 'derived');
  perform rowbell.change_end(caller, rowbell.command_examined(caller, begun), rowbell.call_texts(begun, 'known'),
                             concat_ws(' ', begun ->> 'object', begun ->> 'name'), refused => 'early');
  perform rowbell.object_warn(caller, f.type, f.owner, f.problem)
     from rowbell.broken_types((rowbell.published_of(own)).name) f
    where own is not null and begun #> '{changes,followers}' @> jsonb_build_array(jsonb_build_object('type', f.type))
    order by f.type;

  tables := rowbell.command_publish(caller, rowbell.call_texts(begun, 'tables')::oid[], '{}')
            || rowbell.call_texts(begun, 'changed')::oid[];
  changed := array(select rowbell.published_of(t) from (select distinct unnest(tables)) as c (t)
                    where rowbell.may_publish(caller, t));
  locks := array(
    select rowbell.publish_relations(p.relation) from unnest(changed) p
     where exists (select from rowbell.publish_triggers(p.id, p.relation, rowbell.capture_mode(p.capture, p.include),
                                                        p.lastval) t where not t.is_there));
  return query
    select p.relation::oid,
           rowbell.plan_table_options(rowbell.command_table_entry(p, '{}'), rowbell.published_derived(p)), locks
      from unnest(changed) p;
end $$;

-- PUBLIC for record, operator.
-- Makes a declared type an object type, whose events are built from the changes of a table. NULL ends that.
-- source: from, and perhaps columns, join, compute, becomes, condition, operations, scope, timestamps and track. Or
-- else of, and perhaps becomes, condition and operations. The caller's tables get the options that it needs.
create or replace function rowbell.set_type_source(type text, source jsonb) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  -- A migration changes the type's readers next, so only the type itself is examined.
  begun constant jsonb := case when source <> 'null' then rowbell.command_begin('type', type, source) - 'entries' end;
begin
  perform rowbell.compute_install(rowbell.set_type_source_as(type, source));
  if begun is not null then
    perform rowbell.set_type_schema_as(type, null, null);
    perform rowbell.publish_exactly(t.relation::regclass, t.options)
       from rowbell.command_end(begun) t, rowbell.lock_gently(t.locks, 'share row exclusive');
  end if;
end $$;

-- PUBLIC for record, operator.
-- Sets the template that the webhooks of a type's owner send for it, unless they have a template or a format of their
-- own. NULL removes it. One that stays is checked, and reaches the roles whose member the owner has become. The caller
-- must be a member of the type's owner.
create or replace function rowbell.set_type_body(type text, body text, ticket text default rowbell.caller_ticket())
returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  caller  constant name := rowbell.caller_of(ticket, 'rowbell.set_type_body');
  entries constant rowbell.entries := rowbell.document_entries(
    caller, jsonb_build_object('types', jsonb_build_object(coalesce(type, ''), null)), false);
  known   constant text[] := rowbell.change_begin(caller, entries);
begin
  perform rowbell.set_type_body_as(type, body, rowbell.ticket_of(caller));
  perform rowbell.change_end(caller, entries, known, null, refused => 'error');
end $$;
