-- The steps (plan_step.sql) for tables.

-- Returns the table that a key of the document names, or NULL. The key is read first as SQL would read a name, and then
-- exactly as it is spelt.
create or replace function rowbell.plan_table_named(entry text, schemas name[]) returns oid
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  parts text[];
  found_oid oid;
begin
  for spelling in 1 .. 2 loop
    begin
      parts := case spelling when 1 then parse_ident(entry) else string_to_array(entry, '.') end;
    exception when invalid_parameter_value then
      continue;
    end;
    select c.oid into found_oid
      from unnest(case cardinality(parts) when 1 then schemas when 2 then array[parts[1]::name] end)
           with ordinality as s (name, place)
      join pg_namespace n on n.nspname = s.name
      join pg_class c on c.relnamespace = n.oid and c.relname = parts[cardinality(parts)]::name
     order by s.place limit 1;
    exit when found;
  end loop;
  return found_oid;
end $$;

-- Returns the patterns for which an entry stands: without a schema, one for each of `schemas`.
create or replace function rowbell.plan_patterns(entry text, schemas name[]) returns text[]
language sql stable
return case when (rowbell.table_pattern(entry)).schema_regex is not null then array[entry]
            else array(select format('%I.%s', s, entry) from unnest(schemas) s) end;

-- Returns the matches of an entry with a pattern. A framework's table stays in the file as long as it is published,
-- even if a migration has made it again without its triggers.
create or replace function rowbell.plan_matches(entry text, options jsonb, schemas name[])
returns table (relation oid, is_frameworks boolean, is_left_out boolean)
language sql stable
begin atomic
  select m.relation::oid, m.is_frameworks,
         case when m.is_frameworks then (rowbell.published_of(m.relation)).id is null else false end
    from rowbell.pattern_matches(rowbell.plan_patterns(entry, schemas),
                                 coalesce(rowbell.call_texts(options, 'exclude'), '{}')) m;
end;

-- True if a key of the section `tables` is a pattern, and not the name of a table.
create or replace function rowbell.plan_is_pattern(entry text, schemas name[]) returns boolean
language sql stable
return case when strpos(entry, '*') > 0 then rowbell.plan_table_named(entry, schemas) is null else false end;

-- Says what the patterns of a document do with the frameworks' tables that have no entry of their own.
create or replace function rowbell.plan_tell_frameworks(document jsonb, schemas name[]) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.tell_framework_tables(array_agg(distinct m.relation) filter (where m.is_left_out),
                                        array_agg(distinct m.relation) filter (where not m.is_left_out))
     from (select * from jsonb_each(document -> 'tables') t where rowbell.plan_is_pattern(t.key, schemas) offset 0) e
    cross join rowbell.plan_matches(e.key, e.value, schemas) m
    where m.is_frameworks and m.relation <> all (array(select coalesce(rowbell.plan_table_named(k, schemas), 0)
                                                         from jsonb_object_keys(document -> 'tables') as k));
end $$;

-- Returns the tables that the section `tables` chooses. by_name marks a table's own entry, which wins over a pattern.
-- An entry that names no table has a row with a problem.
create or replace function rowbell.plan_tables_chosen(section jsonb, schemas name[])
returns table (entry text, relation oid, by_name boolean, problem text)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  options jsonb;
begin
  for entry, options in select * from jsonb_each(section) loop
    relation := rowbell.plan_table_named(entry, schemas);
    by_name := not rowbell.plan_is_pattern(entry, schemas);
    problem := case when jsonb_typeof(options) <> 'object' then 'expected a JSON object'
                    when jsonb_typeof(options -> 'exclude') <> 'array' then 'exclude must be a JSON array'
                    when by_name and options ? 'exclude' then 'only a pattern has exclude' end;
    if by_name and relation is null and options <> '{"remove": true}' then
      problem := 'there is no such table: ' || coalesce(
        (select format('did you mean %s?', t) from rowbell.pattern_matches('{*.*}') as m (t)
          where rowbell.text_similarity(t::text, left(entry, 130)) >= 0.4
          order by rowbell.text_similarity(t::text, left(entry, 130)) desc limit 1),
        'create it first, and put its schema before it if that is not on the search_path');
    end if;
    if problem is not null or relation is not null then
      return next;
    elsif not by_name then
      begin
        problem := case when options ? 'exclude' then rowbell.exclusion_misspelt(
          rowbell.plan_patterns(entry, schemas), rowbell.call_texts(options, 'exclude'), array_remove(
            array(select rowbell.plan_table_named(k, schemas)::oid from jsonb_object_keys(section) as k), null)) end;
        if problem is not null then
          return next;
          continue;
        end if;
        return query select entry, m.relation, false, null from rowbell.plan_matches(entry, options, schemas) m
                      where not m.is_left_out;
      exception when invalid_parameter_value then
        problem := sqlerrm;
        return next;
      end;
    end if;
  end loop;
end $$;

-- Refuses derived options of another form. They can come from the caller.
create or replace function rowbell.derived_check(derived jsonb) returns void
language plpgsql stable strict set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.plan_check_keys(derived, '{"include": "array", "net": "boolean", "watch": "array"}')
    where derived <> '{}';
end $$;

-- Returns all that publish gets for an entry. publish keeps limits on access that are left out, but an entry says
-- everything.
create or replace function rowbell.plan_table_options(given jsonb, derived jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return '{"scope": "*", "subscope": [], "schema_scope": false}' || jsonb_strip_nulls(jsonb_build_object(
           'is_entry', true, 'webhook', rowbell.webhook_default(),
           'net', case when coalesce(rowbell.call_texts(given, 'include'), '{}') = '{}' and derived ? 'include'
                       then false end))   -- only a written include implies net
      || jsonb_strip_nulls(given) || derived || jsonb_strip_nulls(jsonb_build_object(
           'include', rowbell.call_texts(given, 'include') || rowbell.call_texts(derived, 'include'),
           'watch', rowbell.call_texts(given, 'watch') || rowbell.call_texts(derived, 'watch')));
end $$;

-- Returns the options that a plan shows of a publication: those that its entry has written.
create or replace function rowbell.plan_options_shown(publication rowbell.published, derived jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  written rowbell.published := rowbell.published_written(publication, derived);
begin
  if derived ? 'net' then
    written.net := rowbell.published_can_be_net(written);
  end if;
  return rowbell.published_options(written);
end $$;

-- Compares a table's stored publication `was` with the one that its entry asks for, of which a part is `derived`.
-- Returns a line for each difference, and whether the table needs new triggers.
create or replace function rowbell.plan_table_changes(
  was rowbell.published, wanted rowbell.published, derived jsonb, out changes text[], out locks boolean)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  noted  constant text[] := '{function_oid,shape,former_names}'::text[];   -- publish stores these beside the options
  before constant jsonb := rowbell.published_derived(was);
begin
  changes := '{}'::text[];
  if (to_jsonb(was) - noted, before) is distinct from (to_jsonb(wanted) - noted, derived) then
    changes := rowbell.plan_changes(case when was.id is not null then rowbell.plan_options_shown(was, before) end,
                                    rowbell.plan_options_shown(wanted, derived));
    if changes = '{}' and was.id is not null
       and (derived <> before or rowbell.published_options(was) <> rowbell.published_options(wanted)) then
      changes := array['it captures what its types and subscriptions need'];
    end if;
  end if;
  if changes = '{}' and was.sources is distinct from wanted.sources then   -- the file takes note of a rename
    changes := rowbell.plan_changes(jsonb_build_object('include', rowbell.published_include(was, true)),
                                    jsonb_build_object('include', rowbell.published_include(wanted, true)));
  end if;
  locks := exists (
    select from rowbell.publish_triggers(was.id, wanted.relation,
                                         rowbell.capture_mode(wanted.capture, wanted.include), wanted.lastval) t
     where not t.is_there   -- rowbell.plan_table_unchanged has the auxiliary triggers
       and (t.name !~ '^~rowbell($|_begin|_moves|_late)' or was.id is null or changes <> '{}'));
  if was.id is null or changes <> '{}' then
    return;
  elsif locks then
    changes := array['its triggers are missing or disabled'];
  elsif (was.scope, was.tenant, rowbell.published_uses(was))
        is distinct from (wanted.scope, wanted.tenant, rowbell.published_uses(wanted))
        or not rowbell.capture_is_current(was)   -- unless migrate has yet to renew it
           and exists (select from rowbell.capture_made m where m.published_id = was.id) then
    changes := array['it has changed since it was published'];
  end if;
end $$;

-- Returns the step for a table that matches its entry. `manager` is the file that manages it now.
-- An upgrade cannot create the auxiliary triggers, and a deploy may expect an empty plan after it. So they are no
-- change, and apply creates them if the caller may.
create or replace function rowbell.plan_table_unchanged(step rowbell.plan_step, was rowbell.published, manager text)
returns rowbell.plan_step
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  select bool_and(rowbell.owns(step.caller, step.relation) and rowbell.owns(step.caller, t.target)
                  and has_schema_privilege(step.caller, c.relnamespace, 'usage')) is true
    into step.locks
    from rowbell.publish_triggers(was.id, step.relation, rowbell.capture_mode(was.capture, was.include), was.lastval) t
    join pg_class c on c.oid = t.target
   where not t.is_there;
  step.action := case when step.locks or manager is distinct from step.file then 'none' end;
  return step;
end $$;

-- Returns the step of a changed table with `leaves`, if the table is being captured and gets another name or scope, or
-- loses values. If it is only renamed, the option `followers` lists the subscriptions whose entries change to the new
-- name. They lose no event, so neither the step's effects nor the warning of publish count them.
create or replace function rowbell.plan_table_leaves(
  step rowbell.plan_step, was rowbell.published, wanted rowbell.published, document jsonb)
returns rowbell.plan_step
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if was.id is null or rowbell.values_relation(was.id) is null
     or (was.name, was.scope, was.tenant, was.webhook)
        is not distinct from (wanted.name, wanted.scope, wanted.tenant, wanted.webhook)
        and rowbell.included_names(was) <@ rowbell.included_names(wanted) then
    return step;
  end if;
  step.leaves := was.name;
  if was.name <> wanted.name and wanted.webhook >= was.webhook
     and (coalesce(was.scope, was.tenant) is null or coalesce(wanted.scope, wanted.tenant) is not null) then
    select step.options || jsonb_strip_nulls(jsonb_build_object('followers', jsonb_agg(s.name))) into step.options
      from jsonb_each(document -> 'subscriptions') e
      join rowbell.subscriptions s on s.name in (e.key, e.value ->> 'renamed_from')
     where s.id = any ((select rowbell.published_subscribers(was))::int[])
       and rowbell.may_manage(step.caller, s.owner) and not rowbell.index_covers(s.types, wanted.name)
       and rowbell.index_covers(rowbell.call_texts(e.value, 'types'), wanted.name);
  end if;
  return step;
end $$;

-- Returns the step for a table. `given` has the table's options from the document, and `step.derived` those that
-- its types add.
create or replace function rowbell.plan_table(
  step rowbell.plan_step, given jsonb, document jsonb, prune boolean, adopt boolean)
returns rowbell.plan_step
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  class    constant pg_class := (select c from pg_class c where c.oid = step.relation);
  was      constant rowbell.published := rowbell.published_of(step.relation);
  is_owner constant boolean := rowbell.owns(step.caller, step.relation);
  manager  constant text := (select m.file from rowbell.managed m where m.published_id = was.id);
  wanted   rowbell.published;
  written  rowbell.published;
begin
  perform rowbell.plan_refuse(format('role %I must own it', step.caller))
    where not is_owner and not rowbell.is_operator(step.caller);
  perform rowbell.plan_check_manager(manager, step.file, adopt);
  if given = '{"remove": true}' then
    step.action := case when manager is not null then 'remove' end;
    return rowbell.plan_table_effects(step, was, null);
  end if;

  perform rowbell.publish_check_json('rowbell', given);
  perform rowbell.plan_refuse('scope must be a column: leave it out for none') where given -> 'scope' = 'null';
  perform rowbell.derived_check(step.derived);
  step.options := rowbell.plan_table_options(given, step.derived);
  wanted := rowbell.publish_wanted(class, step.options);
  wanted.id := was.id;
  written := rowbell.published_written(wanted, step.derived);
  -- Unchanged options can name a column that a migration has taken away.
  perform rowbell.publish_check_columns(wanted) where was.renamed <> '{}';
  select * into step.changes, step.locks from rowbell.plan_table_changes(was, wanted, step.derived);
  if was.id is not null and step.changes = '{}' then
    return rowbell.plan_table_unchanged(step, was, manager);
  end if;

  perform rowbell.publish_check_table(class), rowbell.publish_check_options(wanted),
          rowbell.publish_check_columns(wanted), rowbell.publish_check_key(wanted),
          rowbell.publish_check_net(wanted), rowbell.publish_check_hypertable(wanted);
  -- With prune, the name may be free by then.
  perform rowbell.publish_check_name(step.caller, was, wanted) where is_owner and prune is not true;
  perform rowbell.plan_refuse(format('it is published with %s, and the file gives %s. Declare these options, or apply '
                                     'with adopt', rowbell.published_options(was), wider))
     from unnest(rowbell.plan_table_wider(was, written)) wider where manager is null and not adopt;
  step.action := case when was.id is null then 'add' else 'change' end;
  step.unique_name := case when wanted.tenant is null then wanted.name end;
  step := rowbell.plan_table_effects(rowbell.plan_table_leaves(step, was, wanted, document), was, written);
  return rowbell.plan_table_deletes(step, given, was, wanted);
end $$;
