-- Gives a declared type its source, and keeps a builder for the types of each root table and owner.

-- Returns the JSON type of each key of a source.
create or replace function rowbell.source_option_types() returns jsonb
language sql immutable
return jsonb_build_object(
  -- generated from common/rules/source_options.def
  'from', 'string',
  'columns', 'array',
  'join', 'array',
  'compute', 'object',
  'becomes', 'object',
  'condition', 'string',
  'operations', 'array',
  'scope', 'string',
  'timestamps', 'string',
  'track', 'boolean or object',
  'of', 'string'
  -- end
);

-- Returns the normal form of a source, or raises an error. It looks at no table.
create or replace function rowbell.type_source_checked(source jsonb) returns jsonb
language plpgsql stable strict set search_path = pg_catalog, pg_temp as $$
declare
  called constant text := 'rowbell.set_type_source';
  types  constant jsonb := rowbell.source_option_types();
  ops    constant text[] := '{create,update,delete}'::text[];
begin
  perform rowbell.refuse(called, 'the source must be a JSON object, such as {"from": "orders"}')
    where jsonb_typeof(source) <> 'object';
  source := (select coalesce(jsonb_object_agg(o.key, o.value), '{}') from jsonb_each(source) o where o.value <> 'null');
  perform rowbell.option_refuse(called, case
            when types ->> o.key = 'string' then
              case when jsonb_typeof(o.value) <> 'string' or length(o.value #>> '{}') not between 1 and 1000
                   then o.key || ' must be a text of 1 to 1000 characters' end
            when not types ? o.key then
              format('there is no option %L: options are %s', left(o.key, 60),
                     (select string_agg(known, ', ' order by known) from jsonb_object_keys(types) as known))
            when o.key = 'compute' then rowbell.compute_syntax_problem(o.value)
            when o.key = 'track' then rowbell.track_syntax_problem(o.value)
            when o.key = 'becomes' then rowbell.becomes_syntax_problem(source)
            when jsonb_typeof(o.value) <> 'array' or o.value @? 'strict $[*] ? (@.type() != "string")' then
              o.key || ' must be a list of texts'
            when octet_length(o.value::text) > 20000 then o.key || ' has more than 20000 bytes'
            when o.key = 'operations' and (o.value = '[]' or not to_jsonb(ops) @> o.value) then
              'operations must be some of create, update and delete' end, o.key)
     from jsonb_each(source) o;
  perform rowbell.option_refuse(called, 'from is missing: name the published table whose rows are the objects', 'from')
    where not source ?| '{from,of}';
  perform rowbell.option_refuse(called, format(
            '%s: a type with `of` has the objects of %s, so it takes only operations, condition and becomes',
            key, left(source ->> 'of', 200)), key)
     from jsonb_object_keys(rowbell.source_definition(source)) as key where source ? 'of';
  source := source - 'track' || jsonb_strip_nulls(jsonb_build_object('track', case jsonb_strip_nulls(source -> 'track')
    when '{}' then 'true' when 'false' then null else source -> 'track' end));
  perform rowbell.option_refuse(called, rowbell.join_path_problem(path, source ? 'track'), 'join')
     from jsonb_array_elements_text(source -> 'join') as path;
  perform rowbell.option_refuse(
    called, 'columns: * stands for whole rows, which only a type with `track` can follow: name the columns', 'columns')
    where source -> 'columns' ? '*' and not source ? 'track';
  perform rowbell.option_refuse(called, format(
            'scope %L is not a parent and its column, such as projects.account. '
            'A root with a tenant column needs no scope here: publish the table with it', source ->> 'scope'), 'scope')
    where source ? 'scope' and rowbell.join_path_problem('scope=' || (source ->> 'scope')) is not null;
  perform rowbell.option_refuse(called, format(
            'scope %L is not a parent and its column: only a type with `track` can pass through several tables',
            source ->> 'scope'), 'scope')
    where not source ? 'track' and (select count(*) from rowbell.join_path('scope=' || (source ->> 'scope'))) > 2;
  perform rowbell.option_refuse(called, 'timestamps must be utc or local', 'timestamps')
    where lower(source ->> 'timestamps') not in ('utc', 'local');
  return source - '{join,compute,operations}'::text[] || jsonb_strip_nulls(jsonb_build_object(
    'timestamps', lower(source ->> 'timestamps'),
    'join', nullif(source -> 'join', '[]'),
    'compute', nullif(source -> 'compute', '{}'),
    'operations', nullif((select array_agg(op) from unnest(ops) as op where source -> 'operations' ? op), ops),
    'condition', case when source ? 'condition' then
                   rowbell.condition_check(source ->> 'condition', case
                     when source ?| '{track,of}' then '{}' else array[(source ->> 'from') || '.*'] end)::text end));
end $$;

-- Returns the fields of a source without `columns`. A derived column is only for the types that name it.
create or replace function rowbell.object_default_fields(root rowbell.published) returns text[]
language sql stable
return array(select c::text from unnest((rowbell.published_written(root)).include) as c
              where rowbell.included_column(root, c) is not null);

-- Returns settings with the links that are derived for expressions (tracking/track_links.sql), and with what follows
-- from their tree.
create or replace function rowbell.object_settings_linked(
  source jsonb, settings jsonb, root rowbell.published, planned rowbell.published[])
returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if source ? 'track' then
    settings := settings || jsonb_build_object('joined', rowbell.track_linked_tree(settings, root, planned));
    settings := settings || jsonb_build_object('unsent', array(
      select n.field from rowbell.join_nodes(settings) n
       where n.parent = 1 and (source -> 'compute' ? n.field or n.field = 'where' and source -> 'track' ? 'where'
                               or n.id <> all (rowbell.join_nodes_toward(settings, '@.columns.size() > 0')))));
  else
    settings := rowbell.compute_linked(settings #- '{computed,joined}', root, planned);
  end if;
  return settings || jsonb_build_object('children', rowbell.join_children(settings));
end $$;

-- Returns the settings for a source, by today's tables and foreign keys (objects/object_types.sql). `planned` is as in
-- published_planned.
create or replace function rowbell.object_settings(source jsonb, root rowbell.published, planned rowbell.published[])
returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  fields   constant text[] := rowbell.index_distinct_keys(
    coalesce(array_remove(rowbell.call_texts(source, 'columns'), '*'), rowbell.object_default_fields(root)));
  tree     jsonb := rowbell.join_tree('set_type_source', root, array_remove(
    array['$scope=' || (source ->> 'scope')] || rowbell.call_texts(source, 'join'), null), planned);
  settings jsonb;
begin
  if source -> 'columns' ? '*' then
    tree := jsonb_set(tree, '{0,whole}', 'true');
  end if;
  if source ? 'scope' then
    tree := jsonb_set(tree, '{1,field}', '"rowbell_scope"');   -- which no path can take
  end if;
  settings := rowbell.compute_settings(source, root, jsonb_strip_nulls(jsonb_build_object(
    'fields', fields,
    'columns', array(select coalesce(rowbell.included_column(root, f)::text, f) from unnest(fields) as f),
    'joined', tree,
    'becomes', rowbell.becomes_condition(source)::text,
    'scope_node', case when source ? 'scope' then   -- its path comes first, and has one column
      jsonb_path_query_first(tree, '$[*] ? (@.columns.size() > 0).id') end,
    'whole_scope', true)));
  return rowbell.object_settings_linked(source, settings, root, planned);
end $$;

-- Adds a builder or a tracker that is named after its root, and returns its id. It has the retries and the limit of
-- jobs in flight that an index has by default.
create or replace function rowbell.builder_add(kind text, root rowbell.published, owner name) returns int
language plpgsql set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_variable
declare
  stem    constant text := case kind when 'tracker' then 'tracked.' else 'objects.' end
                           || left(regexp_replace(root.name, '[^A-Za-z0-9._-]', '_', 'g'), 80);
  builder int;
  nth     int := 0;
begin
  while builder is null loop
    nth := nth + 1;
    insert into rowbell.subscriptions as s (name, kind, owner, types, ordered, settings)
      select concat_ws('-', stem, nullif(nth, 1)), kind, owner, array[root.name || '.update'], true,
             jsonb_object_agg(key, rowbell.option_rules() #> array['index', key, 'default'])
        from unnest(rowbell.option_keys('default_stored', 'index')) as key where key <> 'index'
      on conflict do nothing
      returning s.id into builder;
    insert into rowbell.subscription_state (subscription_id) select builder where builder is not null;
  end loop;
  return builder;
end $$;

-- Returns the id of the builder for a role's untracked types of a table, and adds one if there is none. A table keeps
-- its builder when it gets another name.
create or replace function rowbell.builder_of(root rowbell.published, owner name) returns int
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  return coalesce((select min(o.subscription_id) from rowbell.built_types() o
                     join rowbell.event_types t on t.id = o.type_id and t.owner = builder_of.owner
                    where rowbell.object_root_id(o) = root.id and not o.source ? 'track'),
                  rowbell.builder_add('builder', root, owner));
end $$;

-- Returns the tracker for a type without `of`, and adds one if there is none. `was` is its row until now, or NULL.
create or replace function rowbell.tracker_of(
  declared rowbell.event_types, was rowbell.object_types, wanted rowbell.object_types, root rowbell.published)
returns int
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  former  constant int := case when was.source ? 'track' and rowbell.object_root_id(was) = root.id
                               then was.subscription_id end;
  is_lost constant boolean := exists (select from rowbell.dumped_sources d
                                       where d.type = declared.type and d.source ? 'track');
  tracker int;
begin
  select min(o.subscription_id) into tracker from rowbell.built_types() o
   where o.subscription_id = coalesce(former, o.subscription_id)
     and rowbell.source_definition(o.source) = rowbell.source_definition(wanted.source)
     and (o.settings -> 'fields', o.settings -> 'joined') = (wanted.settings -> 'fields', wanted.settings -> 'joined')
     and (rowbell.object_head(o)).owner = declared.owner
     and (not o.settings ? 'until_seq' or former is null and o.subscription_id in (
            select d.subscription_id from rowbell.ended_types d where d.ended_by = pg_current_xact_id()
            except select l.subscription_id from rowbell.object_types l));
  if tracker is not null or former is not null and not exists (
       select from rowbell.object_types o
        where o.subscription_id = former and o.type_id <> declared.id
          and o.source ->> 'of' is distinct from declared.type) then
    return coalesce(tracker, former);
  end if;
  tracker := rowbell.builder_add('tracker', root, declared.owner);
  -- A table that has never had a row needs no first walk, unless its data is about to be restored.
  insert into rowbell.trackers (subscription_id, begun_at)
    select tracker, case when not is_lost and not bool_or(rowbell.may_have_had_rows(t)) then clock_timestamp() end
      from rowbell.table_tree(root.relation) as t;
  insert into rowbell.tracked_copies (subscription_id, key) values (tracker, rowbell.track_witness());
  perform rowbell.tracker_fork(former, tracker) where former is not null;
  perform rowbell.track_alert(tracker, declared.type, 'baseline', 'it comes from a dump without its copies')
    where is_lost and not rowbell.is_rehearsal();
  return tracker;
end $$;

-- Gives the types that are `of` a type its new definition. If it has none for them, they keep the former as their own.
create or replace function rowbell.track_followers_store(caller name, leader text) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  stored constant rowbell.object_types := rowbell.object_type_named(leader);
begin
  if stored.source ? 'track' and not stored.source ? 'of' then
    perform rowbell.object_type_store(caller, (select t from rowbell.event_types t where t.id = o.type_id), o,
                                      rowbell.source_written(o.source), is_following => true)
       from rowbell.object_types o where o.source ->> 'of' = leader;
  else
    update rowbell.object_types o set source = o.source - 'of' where o.source ->> 'of' = leader;
  end if;
end $$;

-- Subscribes a builder to the tables that its types need, or removes it if it has no type. Events under a table's
-- former name may still be on their way, so it gets these too. Unless a type follows its children, only the stream
-- needs their changes.
create or replace function rowbell.builder_follow_types(builder int) returns void
language plpgsql strict set search_path = pg_catalog, pg_temp as $$
declare
  wanted constant text[] := array(
    select distinct every.type
      from rowbell.built_types() o cross join rowbell.object_followed_tables(o) as table_name
      join rowbell.event_types present on present.type = table_name || '.update'
      join rowbell.event_types every on every.published_id = present.published_id
     where o.subscription_id = builder
       and case when table_name = o.source ->> 'from' or o.source ? 'track' or rowbell.object_follows_children(o)
                then true else rowbell.stream_has_routes() end
     order by 1);
begin
  if wanted = '{}' then
    delete from rowbell.subscriptions s where s.id = builder;   -- rowbell.prune_orphans deletes its jobs
  else
    update rowbell.subscriptions s set types = wanted where s.id = builder and s.types <> wanted;
  end if;
end $$;

-- The same for all builders.
create or replace function rowbell.builders_follow_types() returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.builder_follow_types(b.id)
     from (select distinct o.subscription_id from rowbell.built_types() o) as b (id);
end $$;

-- Follows a change of a table's publication. Under a new name, its changes still get jobs, which are poisoned until the
-- types have that name too. If it is a parent whose moves were not captured, earlier tenants are in doubt.
create or replace function rowbell.objects_follow_table(was rowbell.published, wanted rowbell.published) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if was.name <> wanted.name then
    perform rowbell.ended_types_follow_names();
    perform rowbell.builders_follow_types();
  end if;
  perform rowbell.trackers_wake(array[was.name, wanted.name]);
  if exists (select from rowbell.built_types() o where o.settings ? 'scope_node')
     and (not rowbell.published_is_net(was) or was.soft_delete is not null) then
    perform rowbell.parents_doubt(n, clock_timestamp()) from unnest(array[was.name, wanted.name]) as n;
  end if;
end $$;

-- Raises an error if a type cannot work, so that it cannot be stored. Warns of what a grant can mend.
create or replace function rowbell.object_type_check(wanted rowbell.object_types) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  head       constant record := rowbell.object_head(wanted);
  root       constant rowbell.published := rowbell.published_named(wanted.source ->> 'from');
  denied     text;
begin
  perform rowbell.refuse('rowbell.set_type_source', problem) from rowbell.object_source_problems(wanted) as problem;
  if wanted.source ? 'of' then   -- the rest was said of the other type
    return;
  end if;
  denied := rowbell.object_owner_denied(wanted);
  if denied is not null then
    raise exception 'rowbell.set_type_source: %', denied
      using errcode = 'insufficient_privilege', hint = 'A type reads what its owner may read.';
  end if;
  denied := rowbell.object_missing_rights(wanted);
  if denied is not null then
    raise warning 'rowbell: type %: its jobs will be poisoned: %', head.name, denied;
  end if;
  if wanted.settings -> 'fields' = '[]' and not wanted.source ?| '{columns,compute}' then
    raise warning 'rowbell: type %: its objects have no column of table %: '
                  'name them in `columns`, or write `columns: []`', head.name, root.name;
  end if;
  perform rowbell.join_warn('set_type_source', root, wanted.settings);
end $$;

-- Stores the checked source of a type. `was` is its row until now, or NULL.
-- is_following: only the type that it is `of` has changed. Its own entry may be next, so it is not checked.
create or replace function rowbell.object_type_store(
  caller name, declared rowbell.event_types, was rowbell.object_types, source jsonb,
  is_following boolean default false)
returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  called     constant text := 'rowbell.set_type_source';
  most_types constant int := 50;   -- a builder examines each of its types for each change
  leader     constant rowbell.object_types := case when source ? 'of' then rowbell.track_leader(declared, source) end;
  root       constant rowbell.published := rowbell.published_named(coalesce(leader.source, source) ->> 'from');
  wanted     rowbell.object_types := was;
  scoped     rowbell.published;
  clashes    jsonb[];
begin
  perform rowbell.acts_as_check(called, caller, declared.owner, format('type %s reads', declared.type));
  perform rowbell.option_refuse(called, rowbell.object_table_problem(root, '{}'), 'from')
    where root.relation is null or root.key = '{}';
  perform rowbell.track_edit_check(
    called, rowbell.track_source_edit(declared.type, was.source, coalesce(leader.source, source)));
  wanted.type_id := declared.id;
  -- The parent may have had no net.
  if source ? 'scope' and not source ? 'track' and (not was.source ? 'scope' or was.source ? 'track') then
    wanted.doubts_until := clock_timestamp();
  end if;
  if source ? 'of' then
    wanted.source := rowbell.source_definition(leader.source) || source;
    wanted.settings := leader.settings - 'becomes'
                       || jsonb_strip_nulls(jsonb_build_object('becomes', rowbell.becomes_condition(source)::text));
    perform rowbell.object_type_check(wanted) where not is_following;
    wanted.subscription_id := leader.subscription_id;
  else
    wanted.source := source;
    wanted.settings := rowbell.object_settings_with_utc(source, rowbell.object_settings(source, root, '{}'));
    wanted.settings := wanted.settings || jsonb_build_object('narrowed', case
      when rowbell.object_scope_table(wanted) = rowbell.object_scope_table(was) then was.settings -> 'narrowed' end);
    wanted.settings := rowbell.settings_narrowed(wanted);
    perform rowbell.compute_check(wanted, root) where wanted.settings ? 'computed';
    perform rowbell.object_type_check(wanted);
    if source ? 'becomes' and not source ? 'track' and was.source -> 'from' = source -> 'from'
       and rowbell.becomes_lapse(was.source -> 'becomes', root) is not null then
      wanted.settings := jsonb_set(wanted.settings, '{becomes}', to_jsonb(rowbell.becomes_condition(jsonb_set(
        source, '{becomes}', rowbell.becomes_with_former(source -> 'becomes', was.source -> 'becomes', root)))::text));
    end if;
    wanted.settings := rowbell.compute_named(wanted) || rowbell.becomes_known(source, was.settings, root);
    wanted.subscription_id := case when source ? 'track' then rowbell.tracker_of(declared, was, wanted, root)
                                   else rowbell.builder_of(root, declared.owner) end;
  end if;
  if rowbell.object_scope_table(wanted) is distinct from rowbell.object_scope_table(was) then
    scoped := rowbell.published_named(rowbell.object_scope_table(wanted));
    clashes := rowbell.scope_clashes(scoped);
  end if;
  if wanted.subscription_id is distinct from was.subscription_id then
    perform rowbell.object_type_end(was, case
      when wanted.source ? 'track' and rowbell.object_root_id(was) = root.id then wanted.subscription_id end);
    perform rowbell.routes_drop_kept(array[declared.type]);
    wanted.after_seq := rowbell.object_type_begin(wanted.subscription_id);
    perform rowbell.refuse(called, format('table %s is the root of %s types, which is the limit', root.name, count(*)))
       from rowbell.object_types o where o.subscription_id = wanted.subscription_id having count(*) >= most_types;
  end if;
  insert into rowbell.object_types values (wanted.*)
    on conflict (type_id) do update
      set (subscription_id, source, settings, after_seq, doubts_until)
        = (excluded.subscription_id, excluded.source, excluded.settings, excluded.after_seq, excluded.doubts_until);
  perform rowbell.builder_follow_types(b)
     from unnest(array[wanted.subscription_id, nullif(was.subscription_id, wanted.subscription_id)]) as b;
  perform rowbell.tracker_wake(wanted.subscription_id) where source ? 'track';
  perform rowbell.scope_clashes_check(caller, scoped, clashes) where clashes is not null;
  perform rowbell.object_readers_warn(caller, declared.id);
end $$;

-- INTERNAL for everybody. It checks its caller's rights itself.
-- Does the work of rowbell.set_type_source. Returns what is left for the caller's rights, by compute_install.
create or replace function rowbell.set_type_source_as(
  type_name text, source jsonb,
  ticket text default rowbell.caller_ticket(), kept bigint default rowbell.lastval_kept())
returns jsonb
language plpgsql security definer set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  caller   constant name := rowbell.caller_of(ticket, 'rowbell.set_type_source');
  declared constant rowbell.event_types := (select t from rowbell.event_types t where t.type = type_name);
  was      rowbell.object_types;
  roots    rowbell.published[];
begin
  source := rowbell.type_source_checked(nullif(source, 'null'));
  if declared.id is null or declared.published_id is not null or starts_with(type_name, 'rowbell.') then
    raise exception 'rowbell.set_type_source: % is not a declared type', quote_nullable(type_name)
      using errcode = 'undefined_object',
            hint = 'Call rowbell.declare_type first. A row change has no source: choose another name.';
  elsif not rowbell.may_manage(caller, declared.owner) then
    raise exception 'rowbell.set_type_source: % was declared by another role', quote_literal(type_name)
      using errcode = 'insufficient_privilege', hint = 'Only its owner or an operator may change it.';
  end if;
  -- As for a new type. Two changes of one builder would not see each other's tables.
  perform pg_advisory_xact_lock(:LOCK_PUBLICATION, 0) where not rowbell.is_rehearsal();
  select * into was from rowbell.object_types o where o.type_id = declared.id;
  roots := array(select rowbell.published_with_flags(rowbell.published_named(s ->> 'from'))
                   from unnest(array[was.source, source]) as s where s ? 'compute' and not rowbell.is_rehearsal());
  if source is null then
    delete from rowbell.object_types o where o.type_id = declared.id;
    delete from rowbell.type_schemas s where s.type = type_name and was.type_id is not null;   -- of its objects
    perform rowbell.object_type_end(was);
  else
    perform rowbell.object_type_store(caller, declared, was, source);
  end if;
  perform rowbell.track_followers_store(caller, type_name) where was.source ? 'track';
  perform rowbell.capture_create(p)   -- these functions name their trackers (capture/deleted_rows.sql)
     from (select distinct unnest(rowbell.compute_relations(o.settings))
             from unnest(array[was, rowbell.object_type_named(type_name)]) o
            where o.source ? 'track' and not rowbell.is_rehearsal()) as r (relation)
    cross join rowbell.published_of(r.relation) p where p.soft_delete is not null and p.function_oid is not null;
  perform rowbell.capture_create(p)   -- and these store flags for expressions (capture/json_nulls.sql)
     from (select distinct r.name, r.include from unnest(roots) r) r cross join rowbell.published_named(r.name) p
    where (rowbell.published_with_flags(p)).include <> r.include and p.function_oid is not null;
  delete from rowbell.dumped_sources d where d.type = type_name;
  perform rowbell.lastval_put(kept);
  return case when not rowbell.is_rehearsal()
              then rowbell.compute_work(caller, rowbell.object_type_named(type_name))
                   || rowbell.compute_zone_problems(was.source, source) end;
end $$;

-- The trigger function that keeps a type with a private source from webhooks, and ends the source of a deleted type.
create or replace function rowbell.object_type_changed() returns trigger
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  builder int;
begin
  if tg_op = 'DELETE' then
    delete from rowbell.object_types o where o.type_id = old.id returning o.subscription_id into builder;
    perform rowbell.track_followers_store(null, old.type) where builder is not null;
    perform rowbell.builder_follow_types(builder);
    for builder in delete from rowbell.ended_types d where d.type_id = old.id returning d.subscription_id loop
      perform rowbell.builder_follow_types(builder);
    end loop;
  elsif new.webhook and not old.webhook then
    perform rowbell.refuse('rowbell.declare_type', new.type || ': ' || rowbell.object_privacy_problem(o))
       from rowbell.object_types o where o.type_id = new.id;
  end if;
  return null;
end $$;

create or replace trigger object_type_changed after update of webhook or delete on rowbell.event_types
  for each row execute function rowbell.object_type_changed();
