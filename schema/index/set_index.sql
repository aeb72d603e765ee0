-- Changes an index while it stays online.

-- The options that say where the documents are. Another place would begin empty, and the old one would keep its documents.
create or replace function rowbell.index_fixed_options() returns text[]
language sql immutable
return '{target,url,index}'::text[];

-- Why a caller may not change an index from one set of options to the other (both as rowbell.subscription_normal gives them), or NULL.
-- Operators may manage every subscription, but must not decide what is read with another role's rights.
create or replace function rowbell.index_change_denied(caller name, s rowbell.subscriptions, before jsonb, after jsonb) returns text
language sql stable set search_path = pg_catalog, pg_temp
return case when before - '{max_in_flight,coalesce}'::text[] <> after - '{max_in_flight,coalesce}'::text[]
                 and not exists (select from pg_roles r where r.rolname = (s).owner and pg_has_role(caller, r.oid, 'usage'))
            then format('must be a member of role %I, with whose rights index %s reads', (s).owner, (s).name) end;

-- True if this change of options gives an index other documents.
create or replace function rowbell.index_change_rebuilds(before jsonb, after jsonb) returns boolean
language sql immutable
return before - '{owner,types,max_in_flight,coalesce,allow_http}'::text[] <> after - '{owner,types,max_in_flight,coalesce,allow_http}'::text[];

-- Removes what an index has of tables that it no longer covers.
create or replace function rowbell.index_drop_tables(s rowbell.subscriptions, names text[]) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  delete from rowbell.index_walks w where w.subscription_id = s.id and w.name = any (names);   -- first, as a walk locks them
  delete from rowbell.search d where d.subscription_id = s.id and d.name = any (names);
  if s.settings ->> 'target' <> 'postgres' and names <> '{}' then
    raise warning 'rowbell.set_index: the engine keeps the documents of %, which are no longer updated: delete their index there',
      array_to_string(names, ', ');
  end if;
end $$;

-- The worker of set_index.
create or replace function rowbell.set_index_as(caller name, arguments jsonb) returns jsonb
language plpgsql set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  changes constant jsonb := rowbell.options_read(arguments -> 'changes');
  was     rowbell.subscriptions;
  s       rowbell.subscriptions;
  before  jsonb;
  after   jsonb;
  options jsonb;
  problem text;
  had     text[];
  has     text[];
begin
  if jsonb_typeof(changes) is distinct from 'object' then
    raise exception 'rowbell.set_index: changes must be a JSON object' using errcode = 'invalid_parameter_value';
  end if;
  was := rowbell.subscription_find(caller, arguments ->> 'name', true);
  if was.kind is distinct from 'index' then
    return to_jsonb(false);
  end if;
  before := rowbell.subscription_declared(was);
  problem := case
    when changes ?| '{secret,authorization}' then 'the authorization is changed by rotate_secret'
    when changes ? 'types' and jsonb_typeof(changes -> 'types') <> 'array' then 'types must be an array of texts'
    when changes ? 'scope' and jsonb_typeof(changes -> 'scope') not in ('string', 'null') then 'scope must be a text'
    when changes ? 'all_scopes' and changes -> 'all_scopes' <> 'true' then 'all_scopes must be true: name the scope instead'
    else (select format('%s cannot change while the index is online: add a second index, and remove this one when that is built', k)
            from unnest(rowbell.index_fixed_options()) as k
           where rowbell.subscription_normal(before || jsonb_build_object(k, changes -> k)) <> before and changes ? k limit 1) end;
  if problem is not null then
    raise exception 'rowbell.set_index: %', problem using errcode = 'invalid_parameter_value';
  end if;
  perform rowbell.index_option_names_check('set_index', changes - '{types,scope,all_scopes}'::text[]);
  options := jsonb_strip_nulls(before - 'kind' - 'owner' || changes) - '{types,scope,all_scopes}'::text[];
  perform rowbell.index_options_check('set_index', options);

  s := was;
  if changes ? 'types' then
    s.types := rowbell.call_texts(changes, 'types');
    perform rowbell.subscription_types_check(s.types, 'index');
  end if;
  if changes ?| '{scope,all_scopes}' then
    s.scope := rowbell.subscription_scope(caller, changes ->> 'scope', (changes ->> 'all_scopes')::boolean);
  end if;
  s."coalesce" := options -> 'coalesce' is distinct from 'false';
  s.settings := rowbell.index_settings(options);
  s := rowbell.join_declare('set_index', was, s, changes ?| '{types,join}');
  after := rowbell.subscription_declared(s);
  problem := rowbell.index_change_denied(caller, was, before, after);
  if problem is not null then
    raise exception 'rowbell.set_index: %', problem using errcode = 'insufficient_privilege';
  end if;
  if changes ?| '{types,scope,all_scopes,columns,join}' then
    perform rowbell.index_tables_check('set_index', s.owner, s.types, s.settings);
  end if;

  had := array(select p.name from rowbell.index_tables(s.id) p);
  update rowbell.subscriptions o set types = s.types, scope = s.scope, "coalesce" = s."coalesce", settings = s.settings where o.id = s.id;
  has := array(select p.name from rowbell.index_tables(s.id) p order by p.name);
  perform rowbell.index_drop_tables(s, array(select unnest(had) except select unnest(has) order by 1));
  -- With more types, a table gets changes that it has missed until now.
  perform rowbell.queue_walk(s, n) from unnest(has) as n
    where rowbell.index_change_rebuilds(before, after) or s.settings -> 'joined' <> was.settings -> 'joined' or exists (
      select from unnest(array[n || '.create', n || '.update', n || '.delete']) as t
       where exists (select from unnest(s.types) as p where rowbell.type_matches(p, t))
         and not exists (select from unnest(was.types) as p where rowbell.type_matches(p, t)));
  return to_jsonb(true);
end $$;

-- PUBLIC
-- Changes one of the caller's indexes, which stays online, and queues the rebuild that the change needs. Takes the options of add_index,
-- and types (array), scope and all_scopes. A null value restores the default. target, url and index cannot change, and rotate_secret
-- changes the authorization. Returns false if the caller has no such index.
create or replace function rowbell.set_index(name text, changes jsonb) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  answer jsonb;
begin
  insert into rowbell.calls (name, arguments)
    values ('set_index', jsonb_build_object('name', name, 'changes', changes)) returning result into answer;
  return answer::boolean;
end $$;
