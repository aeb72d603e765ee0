-- A command that declares a table, a type's source or a subscription stands for a document: the command's entry, and
-- the caller's stored entries that depend on it. It derives options (plan_derived.sql) and refuses mistakes
-- (plan_mistakes.sql) as apply would for that document. But it makes no file manage anything.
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

-- Returns a document with the caller's object types that read one of these tables.
create or replace function rowbell.command_types(caller name, tables text[]) returns jsonb
language sql stable
return (select jsonb_build_object('tables', '{}'::jsonb, 'types',
                                  coalesce(jsonb_object_agg(h.name, rowbell.source_written(o.source)), '{}'))
          from rowbell.object_types o cross join rowbell.object_head(o) h
         where rowbell.object_tables(o) && tables and rowbell.may_manage(caller, h.owner));

-- Returns what apply would derive for a table with the entry `given`, and the options that it would publish. `asked` is
-- a document with a type or a subscription that is not stored yet.
create or replace function rowbell.command_derived(
  caller name, was rowbell.published, given jsonb, asked jsonb, out derived jsonb, out options jsonb)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  stored constant jsonb := rowbell.command_types(caller, array[coalesce(
    given ->> 'name', (select c.relname::text from pg_class c where c.oid = was.relation))]);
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

-- Returns a document with the caller's subscriptions that get its types, and with those among `others`. It has one of
-- each group that is alike.
create or replace function rowbell.command_readers(caller name, document jsonb, others int[]) returns jsonb
language sql stable
return (select jsonb_set(document, '{subscriptions}', coalesce(jsonb_object_agg(alike.name, '{}'::jsonb), '{}'))
          from (select min(s.name) from rowbell.subscriptions s
                 where s.id = any (others || array(
                         select r.subscription_id from jsonb_object_keys(document -> 'types') as k
                           join rowbell.event_types t on t.type = k join rowbell.routes r on r.type_id = t.id))
                   and s.customer is null and rowbell.may_manage(caller, s.owner)
                   and not rowbell.subscription_is_customers(caller, s)
                 group by rowbell.mistakes_basis(s)) as alike (name));

-- Returns the mistakes of a document's stored entries, and why its types cannot work. `key` tells whether one is new.
-- `changed` is the table of the command, or NULL.
create or replace function rowbell.command_mistakes(caller name, document jsonb, changed oid)
returns table (mistake text, key text)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return query
    select format('type %s: %s', h.name, f.fault), concat(f.key, ' ', o.type_id)
      from jsonb_object_keys(document -> 'types') as t cross join rowbell.object_type_named(t) o
     cross join rowbell.object_head(o) h
     cross join lateral (
       -- A file would make such a type follow its table. A command changes only the entry that it names.
       select 'columns', format('it has no `columns`, so its objects would still have %s', string_agg(c, ', '))
         from unnest(rowbell.call_texts(o.settings, 'fields')) as c
        where not o.source ? 'columns' and (rowbell.published_named(o.source ->> 'from')).relation is not null
          and c <> all (rowbell.object_default_fields(rowbell.published_named(o.source ->> 'from')))
       having count(*) > 0
       union all
       select 'fault', rowbell.object_fault(o) where o.source is not null) as f (key, fault)
     where f.fault is not null and rowbell.may_manage(caller, h.owner);
  return query select format('%s %s: %s', m.object, m.name, m.mistake), m.key
                 from rowbell.document_mistakes(caller, document || '{"name": ""}', '{}') m where m.is_named;
  -- The tables of tenants change one after the other, so the rule for all tables would stop only the last.
  return query
    select format('subscription %s: its condition reads the column %s', s.name, c), concat(s.id, ' reads ', c)
      from rowbell.published_of(changed) p cross join jsonb_object_keys(document -> 'subscriptions') as k
      join rowbell.subscriptions s on s.name = k cross join unnest(s.condition_columns) as c
     where p.tenant is not null and c <> all (rowbell.included_names(p)) and rowbell.may_manage(caller, s.owner);
end $$;

-- Begins the command for a table. `changes` has the given options, and gets the derived ones.
create or replace function rowbell.command_begin_table(caller name, relation oid, changes jsonb) returns jsonb
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  was      rowbell.published := rowbell.published_of(relation);
  document jsonb;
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
    document := rowbell.command_types(caller, array[was.name]);
    -- If a migration has dropped a column, the command only takes note of what the subscriptions have lost already.
    if not was.scope_lost and rowbell.published_settings(was) -> 'lost' = 'null' then
      document := rowbell.command_readers(caller, document, rowbell.published_subscribers(was) || array(
        select j.id from rowbell.join_indexes(was.name) j));
    end if;
  end if;
  planned := rowbell.command_derived(caller, was, rowbell.command_table_entry(was, changes), '{}');
  if planned.derived <> '{}' or rowbell.published_derived(was) <> '{}' then
    wanted := rowbell.plan_written(relation, planned.options);
    changes := changes || jsonb_build_object('include', coalesce(planned.options -> 'include', '[]'),
                                             'watch', planned.options -> 'watch', 'net', wanted.net);
  end if;
  -- No lock is held yet. With `tables`, the end derives again, and so for a type that was declared meanwhile.
  return jsonb_build_object('changes', changes, 'relation', relation, 'derived', planned.derived,
                            'document', document, 'tables', array[relation]);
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
  types  jsonb;   -- the type and its followers
begin
  perform set_config('rowbell.applying', 'command', true);
  if object = 'table' then
    begun := rowbell.command_begin_table(caller, name::oid, entry);
  elsif object = 'type' then
    perform rowbell.caller_granted(caller, 'rowbell.set_type_source');
    select coalesce(jsonb_object_agg(t.type, '{}'::jsonb), '{}') into types from rowbell.event_types t
     where t.type = name
        or t.id = any (array(select o.type_id from rowbell.object_types o where o.source ->> 'of' = name));
    begun := rowbell.command_begin_reader(caller, object, name, coalesce(entry, '{}')) || jsonb_build_object(
      'document', rowbell.command_readers(caller, jsonb_build_object('types', types), '{}'));
  elsif entry ?| '{types,condition,columns,join}'
        and exists (select from rowbell.published p where p.watch is not null) then
    begun := rowbell.command_begin_reader(caller, 'subscription', name, jsonb_strip_nulls(coalesce(
      (select rowbell.subscription_declared(s) from rowbell.subscription_find(caller, name) s where s.id is not null),
      '{}') || entry));
  end if;
  if begun ->> 'document' is not null then
    begun := begun || jsonb_build_object('known', array(
      select m.key from rowbell.command_mistakes(caller, begun -> 'document', (begun ->> 'relation')::oid) m));
  end if;
  return begun;
end $$;

-- INTERNAL for everybody. It checks its caller's rights itself.
-- Ends a command: refuses the mistakes that it has made. Returns the tables that the caller must then give their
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
  mistake text;
begin
  perform rowbell.derived_store(own, begun -> 'derived');
  for mistake in select m.mistake from rowbell.command_mistakes(caller, begun -> 'document', own) m
                  cross join rowbell.mistakes_new(array[m.key], rowbell.call_texts(begun, 'known'))
                  where begun ->> 'document' is not null loop
    raise exception 'rowbell: nothing was changed, because that would break %', rtrim(mistake, '.')
      using errcode = 'invalid_parameter_value', hint = 'Change that first, or change both in one rowbell.yaml.';
  end loop;
  perform rowbell.object_warn(caller, f.type, f.owner, f.fault)
     from rowbell.object_faults((rowbell.published_of(own)).name) f
    where own is not null and rowbell.may_manage(caller, f.owner) order by f.type;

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
  begun constant jsonb := case when coalesce(current_setting('rowbell.applying', true), '') = '' and source <> 'null'
                               then rowbell.command_begin('type', type, source) - 'document' end;
begin
  perform rowbell.compute_install(rowbell.set_type_source_as(type, source));
  perform rowbell.set_type_schema_as(type, null, null) where source <> 'null';
  if begun is not null then
    perform rowbell.publish_exactly(t.relation::regclass, t.options)
       from rowbell.command_end(begun) t, rowbell.lock_gently(t.locks, 'share row exclusive');
    perform set_config('rowbell.applying', '', true);
  end if;
end $$;
