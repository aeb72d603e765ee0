-- Adds indexes, and changes them while they stay online. subscription_check.sql explains `was`, `changes` and `wanted`.

-- Checks the options that depend on an index's target, and the forms of its texts.
create or replace function rowbell.index_options_problem(wanted rowbell.subscriptions, changes jsonb) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  settings constant jsonb := wanted.settings;
  target   constant text := settings ->> 'target';
  url      constant text := settings ->> 'url';
begin
  return case
    when target is null then rowbell.option_problem('target', rowbell.option_rules() #> '{index,target}', '""')
    when target = 'postgres' and (settings ?| '{url,index}' or wanted.secrets <> '{}') then
      'target postgres has no url, authorization or index: its documents are in rowbell.search of this database'
    when target <> 'postgres' and (rowbell.url_problem(url) is not null or url ~ '\?') then concat(
      rowbell.url_shown(url), ' is not the URL of a search engine: ',
      'give https://host or https://host/path, with no user name and no query',
      case when url ~ '@'
           then '. Credentials go in the Authorization header: --authorization-file, or the option authorization' end)
    when target <> 'postgres' and settings ? 'language' then
      'only target postgres has a language: set the analyzer in the search engine'
    when settings ->> 'language' not in (select c.cfgname from pg_ts_config c
                                          where c.cfgnamespace = 'pg_catalog'::regnamespace) then
      format('%L is not a text search configuration, such as simple, english or german: see \dF in psql',
             settings ->> 'language')
    when settings ->> 'index' !~ '^[a-z0-9._-]*\{table\}[a-z0-9._-]*$' then
      format('%L is not the name of an index: give lowercase letters, digits, . _ - and {table}, '
             'because each table has an index of its own', settings ->> 'index')
    when settings ? 'join' and changes -> 'coalesce' = 'true' then
      'an index with joins does not coalesce, because each change of a row can name another parent'
    else (select min(rowbell.join_path_problem(path)) from jsonb_array_elements_text(settings -> 'join') path) end;
end $$;

-- Raises an error unless each table of an index has a key, may be read by the index's owner, and suits its options.
create or replace function rowbell.index_tables_check(called text, wanted rowbell.subscriptions) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  keyless text;
  problem   text;
  shared  record;
  source  rowbell.published;
begin
  for shared in select n.* from rowbell.shared_names_matching(wanted.types) n order by n.by_name desc, n.name loop
    problem := format('%s: the tables named %L have schema_scope, so they are not indexed', called, shared.name);
    if shared.by_name then
      raise exception '%', problem
        using errcode = 'feature_not_supported', hint = 'To index them, publish each under a name of its own.';
    end if;
    raise warning '%', problem;
  end loop;
  select p.name into keyless from rowbell.published p cross join unnest(wanted.types) pattern
   where cardinality(p.key) = 0 and not starts_with(pattern, '*') and rowbell.type_matches(pattern, p.name || '.update')
   limit 1;
  if found then
    raise exception '%: table % has no key, so its rows cannot be documents', called, quote_literal(keyless)
      using errcode = 'invalid_parameter_value',
            hint = 'Add a primary key and run rowbell table set TABLE --unset key, '
                   'or publish it with key => ''{...}''.';
  end if;
  for source in
      select p.* from rowbell.published_tables() p
       where exists (select from rowbell.event_types t cross join unnest(wanted.types) pattern
                      where t.published_id = p.id and rowbell.type_matches(pattern, t.type)) loop
    problem := rowbell.documents_denied(wanted.owner, source, wanted.settings);
    if problem is not null then
      raise exception '%: %', called, problem
        using errcode = 'insufficient_privilege', hint = 'An index reads what its owner may read.';
    elsif cardinality(source.key) > 0 then
      perform rowbell.refuse(called, rowbell.index_unusable(
        source, wanted.settings, array(select m from rowbell.managed m where (select rowbell.is_rehearsal()))));
    end if;
  end loop;
end $$;

-- Makes the checks that only an index has, and returns it with the settings that dispatchers need.
create or replace function rowbell.index_checked(
  called text, caller name, was rowbell.subscriptions, wanted rowbell.subscriptions, changes jsonb, planning boolean)
returns rowbell.subscriptions
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  rules   constant jsonb := rowbell.option_rules() -> 'index';
  changed constant text[] := case when was.id is not null then
    rowbell.options_differing(rowbell.subscription_declared(was), rowbell.subscription_declared(wanted)) end;
begin
  -- Another place would begin empty, and the old one would keep its documents.
  perform rowbell.refuse(called, key || ' cannot change while the index is online: '
                                        'add a second index, and remove this one when that is built')
     from unnest(changed) key where rules -> key -> 'traits' ? 'fixed';
  perform rowbell.refuse(called, rowbell.index_options_problem(wanted, changes));
  if not planning and not changed <@ rowbell.option_keys('tuning') then
    perform rowbell.acts_as_check(called, caller, was.owner, format('index %s reads', was.name));
  end if;

  wanted.settings := (select jsonb_object_agg(key, rules -> key -> 'default')
                        from unnest(rowbell.option_keys('default_stored', 'index')) key
                       where key <> 'index' or wanted.settings ->> 'target' <> 'postgres') || wanted.settings;
  if was.settings ? 'kept_columns' and not wanted.settings ? 'columns' then
    wanted.settings := jsonb_build_object('kept_columns', was.settings -> 'kept_columns') || wanted.settings;
  end if;
  if not planning then
    wanted := rowbell.join_declare(split_part(called, '.', 2), was, wanted, changes ?| '{types,join}');
    perform rowbell.index_tables_check(called, wanted) where changes ?| '{types,scope,all_scopes,columns,join}';
  end if;
  return wanted;
end $$;

-- Removes the documents of the tables that a stored index has lost, and queues a walk of each table whose documents are
-- missing or outdated. `indexed` names the tables that it had.
create or replace function rowbell.index_follow_change(
  was rowbell.subscriptions, stored rowbell.subscriptions, indexed text[])
returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  tables   constant text[] := array(select p.name from rowbell.index_tables(stored.id) p order by p.name);
  -- Only its walks and notes still know the former name of a table.
  lost     constant text[] := array(
    select unnest(indexed)
    union select w.name from rowbell.index_walks w
           where w.subscription_id = stored.id and not rowbell.index_covers(stored.types, w.name)
    union select d.name from rowbell.document_sources d
           where d.subscription_id = stored.id and not rowbell.index_covers(stored.types, d.name)
    except select unnest(tables) order by 1);
  rebuilds constant boolean := was.id is null or stored.settings -> 'joined' <> was.settings -> 'joined'
    or rowbell.options_differing(rowbell.subscription_declared(was), rowbell.subscription_declared(stored))
       && rowbell.option_keys('rebuilds');
  slow_key record;
begin
  -- The walks go first, because a walk locks its row before its documents.
  if not rowbell.is_rehearsal() then
    delete from rowbell.index_walks w where w.subscription_id = stored.id and w.name = any (lost);
    perform pg_advisory_xact_lock(rowbell.index_table_lock(stored.id, name)) from unnest(lost) as name;
    delete from rowbell.search d where d.subscription_id = stored.id and d.name = any (lost);
  end if;
  if stored.settings ->> 'target' <> 'postgres' and lost <> '{}' then
    raise warning 'rowbell.set_index: the engine keeps the documents of %, which are no longer updated: '
                  'delete their index there', array_to_string(lost, ', ');
  end if;

  perform rowbell.index_keep_columns(stored.id, array(select p from rowbell.index_tables(stored.id) p));

  -- With more types, a table gets changes that it has missed until now.
  perform rowbell.queue_walk(stored, name) from unnest(tables) name
    where rebuilds or exists (
      select from unnest(array[name || '.create', name || '.update', name || '.delete']) type
       where exists (select from unnest(stored.types) pattern where rowbell.type_matches(pattern, type))
         and not exists (select from unnest(was.types) pattern where rowbell.type_matches(pattern, type)));

  for slow_key in
      select a.attname as name, a.atttypid::regtype as type, p.relation
        from rowbell.index_tables(stored.id) p
        join pg_attribute a on a.attrelid = p.relation and a.attname = any (p.key)
       where was.id is null and not rowbell.type_is_built_in(a.atttypid) loop
    raise warning 'rowbell.add_index: the key column % of table % has the type %, so it cannot use its index: '
                  'each change reads the whole table', quote_ident(slow_key.name), slow_key.relation, slow_key.type;
  end loop;
end $$;

-- PUBLIC for index, operator.
-- Adds an index, which keeps the rows of some published tables searchable at a target, and returns its id. Existing
-- rows are indexed at once. The arguments are those of add_webhook.
create or replace function rowbell.add_index(
  name text, types text[], scope text default null, options jsonb default '{}', all_scopes boolean default false)
returns int
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  options := rowbell.subscription_arguments('index', null, types, scope, options, all_scopes);
  return (rowbell.subscription_add_as('index', name, options)).id;
end $$;

-- PUBLIC for index, operator.
-- Changes one of the caller's indexes, which stays online, and queues the rebuild that the change needs. A null value
-- restores the default. Returns false if the caller has no such index.
create or replace function rowbell.set_index(name text, changes jsonb) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  return rowbell.subscription_set_as('index', name, changes);
end $$;
