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
    by_name := relation is not null or strpos(entry, '*') = 0;
    problem := case when jsonb_typeof(options) <> 'object' then 'expected a JSON object'
                    when jsonb_typeof(options -> 'exclude') <> 'array' then 'exclude must be a JSON array'
                    when by_name and options ? 'exclude' then 'only a pattern has exclude' end;
    if by_name and relation is null and options <> '{"remove": true}' then
      problem := 'there is no such table: ' || coalesce(
        (select format('did you mean %s?', t) from rowbell.tables_matching('{*.*}') t
          where rowbell.text_similarity(t::text, left(entry, 130)) >= 0.4
          order by rowbell.text_similarity(t::text, left(entry, 130)) desc limit 1),
        'create it first, and put its schema before it if that is not on the search_path');
    end if;
    if problem is not null or relation is not null then
      return next;
    elsif not by_name then
      begin
        return query select entry, t::oid, false, null from rowbell.tables_matching(
          case when (rowbell.table_pattern(entry)).schema_regex is not null then array[entry]
               else array(select format('%I.%s', s, entry) from unnest(schemas) s) end,
          coalesce(rowbell.call_texts(options, 'exclude'), '{}')) t;
      exception when invalid_parameter_value then
        problem := sqlerrm;
        return next;
      end;
    end if;
  end loop;
end $$;

-- Returns the effect for a number of subscriptions that lose a table's events, or NULL for none.
create or replace function rowbell.plan_loss(subscriptions bigint) returns text
language sql stable
return case when subscriptions = 1 then '1 subscription gets no more of its events'
            when subscriptions > 1 then format('%s subscriptions get no more of its events', subscriptions) end;

-- Returns an effect that says how many subscriptions lose a table's events when its publication changes from `was` to
-- `publication`, or an empty array if none does. `publication` is NULL if the table is unpublished.
create or replace function rowbell.plan_lost_subscribers(was rowbell.published, publication rowbell.published)
returns text[]
language sql stable
return array(select rowbell.plan_loss(count(*))
               from rowbell.subscriptions s
              where s.id = any (rowbell.published_subscribers(was)) and s.kind <> 'sse'
                and s.id not in (select j.id from rowbell.join_indexes((publication).name) j)
                and not exists (select from unnest(s.types) t, unnest('{.create,.update,.delete}'::text[]) op
                                 where rowbell.type_matches(t, (publication).name || op)
                                   and (s.scope is null
                                        or coalesce((publication).scope, (publication).tenant) is not null)
                                   and ((publication).webhook or rowbell.kind_events(s.kind) <> 'exported'))
             having count(*) > 0);

-- Returns one effect for each way in which `publication` gives wider access than the stored publication `was`.
create or replace function rowbell.plan_table_wider(was rowbell.published, publication rowbell.published) returns text[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return array_remove(array[
    case when coalesce((was).scope, (was).tenant) is not null
          and coalesce((publication).scope, (publication).tenant) is null
         then 'wider access: without a scope, its changes reach subscribers of all tenants'
         when cardinality((was).subscope) > coalesce(cardinality((publication).subscope), 0)
         then 'wider access: its scope has fewer columns' end,
    case when (was).id is not null and exists (
                select rowbell.included_column(publication, c) from unnest((publication).include) c
                except select rowbell.included_column(was, c) from unnest((was).include) c)
         then 'wider access: its events carry the values of more columns' end,
    case when (publication).webhook and not (was).webhook
         then 'wider access: its events may be sent to webhooks' end], null);
end $$;

-- Returns the member `leaves` of a step if a table that is being captured gets another name or scope, or loses values.
-- `renames` has its new name, if nothing else keeps its events from a subscriber.
create or replace function rowbell.plan_table_leaves(was rowbell.published, publication rowbell.published) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return case when was.id is not null and rowbell.values_relation(was.id) is not null
               and ((was.name, was.scope, was.tenant, was.webhook)
                    is distinct from (publication.name, publication.scope, publication.tenant, publication.webhook)
                    or not rowbell.included_names(was) <@ rowbell.included_names(publication))
              then jsonb_strip_nulls(jsonb_build_object('leaves', was.name, 'renames', case
                     when was.name <> publication.name and publication.webhook >= was.webhook
                      and (coalesce(was.scope, was.tenant) is null
                           or coalesce(publication.scope, publication.tenant) is not null) then publication.name end))
              else '{}' end;
end $$;

-- Returns the step for a table that matches its entry, or NULL. `noted` is true if the file manages it already.
-- An upgrade cannot create the auxiliary triggers, and a deploy may expect an empty plan after it. So they are no
-- change, and apply creates them if the caller may.
create or replace function rowbell.plan_table_unchanged(caller name, relation oid, options jsonb, noted boolean)
returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  was constant rowbell.published := rowbell.published_of(relation);
begin
  return case
    when (select bool_and(rowbell.owns(caller, relation) and rowbell.owns(caller, t.target)
                          and has_schema_privilege(caller, c.relnamespace, 'usage'))
            from rowbell.publish_triggers(was.id, relation, rowbell.capture_mode(was.capture, was.include),
                                          was.lastval) t
            join pg_class c on c.oid = t.target
           where not t.is_there)
      then jsonb_build_object('action', 'none', 'locks', true, 'options', options)
    when not noted then jsonb_build_object('action', 'none') end;
end $$;

-- Returns the step for a table, or NULL if there is nothing to do. `given` has the table's options from the document.
create or replace function rowbell.plan_table(
  caller name, file text, relation oid, given jsonb, prune boolean, adopt boolean)
returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  was      constant rowbell.published := rowbell.published_of(relation);
  is_owner constant boolean := rowbell.owns(caller, relation);
  rights   constant text[] := array(select format('role %I does not own it, and cannot apply this', caller)
                                     where not is_owner);
  denied   constant jsonb := jsonb_strip_nulls(jsonb_build_object('denied', rights[1]));
  manager  constant text := (select m.file from rowbell.managed m where m.published_id = was.id);
  noted    constant text[] := '{function_oid,shape,former_names}'::text[];
  class    pg_class;
  wanted   rowbell.published;
  options  jsonb;
  changes  text[];
  wider    text[];
  locks    boolean;
begin
  if not is_owner and not rowbell.is_operator(caller) then
    perform rowbell.plan_refuse(format('role %I must own it', caller));
  end if;
  perform rowbell.plan_check_manager(manager, file, adopt);
  if given = '{"remove": true}' then
    return case when manager is not null then denied || jsonb_build_object('action', 'remove', 'effects',
      '{reads and writes wait while its triggers are dropped}'
      || rowbell.plan_lost_subscribers(was, null) || rights) end;
  end if;

  perform rowbell.publish_check_json('rowbell', given);
  -- publish keeps limits on access that are left out, but a file says everything.
  options := jsonb_build_object('scope', '*', 'subscope', '[]'::jsonb, 'schema_scope', false,
                                'webhook', rowbell.webhook_default())
             || jsonb_strip_nulls(given);
  perform rowbell.plan_refuse('scope must be a column: leave it out for none') where given -> 'scope' = 'null';
  select c.* into class from pg_class c where c.oid = relation;
  wanted := rowbell.publish_wanted(class, options);
  wanted.id := was.id;
  -- Unchanged options can name a column that a migration has taken away.
  perform rowbell.publish_check_columns(wanted) where was.renamed <> '{}';
  -- A stored publication equals the wanted one, except for what publish notes beside the options.
  changes := case when to_jsonb(was) - noted = to_jsonb(wanted) - noted then '{}'
                  else rowbell.plan_changes(case when was.id is not null then rowbell.published_options(was) end,
                                            rowbell.published_options(wanted)) end;
  if changes = '{}' and was.sources is distinct from wanted.sources then   -- the file takes note of a rename
    changes := rowbell.plan_changes(jsonb_build_object('include', rowbell.published_include(was, true)),
                                    jsonb_build_object('include', rowbell.published_include(wanted, true)));
  end if;
  locks := exists (select from rowbell.publish_triggers(
                            was.id, relation, rowbell.capture_mode(wanted.capture, wanted.include), wanted.lastval) t
                    where not t.is_there   -- rowbell.plan_table_unchanged has the auxiliary triggers
                      and (t.name !~ '^~rowbell_(begin|moves)' or was.id is null or changes <> '{}'));
  if was.id is not null and changes = '{}' then
    changes := array(select case when locks then 'its triggers are missing or disabled'
                                 else 'it has changed since it was published' end
                      where locks
                         or (was.scope, was.tenant, rowbell.published_uses(was))
                            is distinct from (wanted.scope, wanted.tenant, rowbell.published_uses(wanted))
                         or not rowbell.capture_is_current(was)   -- unless migrate has yet to renew it
                            and exists (select from rowbell.capture_made m where m.published_id = was.id));
    if changes = '{}' then
      return rowbell.plan_table_unchanged(caller, relation, options, manager is not distinct from file);
    end if;
  end if;

  perform rowbell.publish_check_table(class), rowbell.publish_check_options(wanted),
          rowbell.publish_check_columns(wanted), rowbell.publish_check_key(wanted);
  if is_owner and prune is not true then   -- with prune, the name may be free by then
    perform rowbell.publish_check_name(caller, was, wanted);
  end if;
  wider := rowbell.plan_table_wider(was, wanted);
  if wider <> '{}' and manager is null and not adopt then
    perform rowbell.plan_refuse(format(
      'it is published with %s, and the file gives %s. Declare these options, or apply with adopt',
      rowbell.published_options(was), wider[1]));
  end if;
  return denied || rowbell.plan_table_leaves(was, wanted) || jsonb_build_object(
    'action', case when was.id is null then 'add' else 'change' end, 'options', options, 'changes', changes,
    'unique_name', case when wanted.tenant is null then wanted.name end, 'locks', locks,
    'effects', array(select 'writes wait while its triggers are created' where locks) || wider
               || array(select format('rebuilds the index %s', s.name)
                          from (select * from rowbell.published_indexes(was)
                                union all select * from rowbell.join_indexes(was.name)) s
                         where was.id is not null and rowbell.may_manage(caller, s.owner)
                           and rowbell.publish_needs_walk(was, wanted))
               || case when was.id is not null then rowbell.plan_lost_subscribers(was, wanted) end || rights);
end $$;

-- Warns of the former names that a file has for the columns of unchanged tables. Steps warn for their own tables.
create or replace function rowbell.plan_warn_former(caller name, manager text, steps jsonb) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.publish_warn_former(rowbell.published_of(t.relation))
     from rowbell.published p join rowbell.managed m on m.published_id = p.id
    cross join rowbell.values_relation(p.id) as t (relation)
    where p.renamed <> '{}' and m.file = manager and t.relation is not null
      and (rowbell.is_operator(caller) or rowbell.owns(caller, t.relation))
      and not steps @> jsonb_build_array(jsonb_build_object('relation', t.relation::bigint));
end $$;
