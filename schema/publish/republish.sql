-- Publishes a table that is published already, or that takes the name of a dropped one. Both keep the options
-- that the caller does not name. The second may have other columns, so it loses those that name a missing one.

-- Returns the publication of this name that has lost its table. Its `relation` is set to `heir`, the table that takes
-- over the name. Its id is NULL if there is no such publication.
create or replace function rowbell.published_abandoned(name text, heir oid) returns rowbell.published
language plpgsql stable set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  ids       constant int[] := rowbell.published_rivals(
    name, (select n.nspname from pg_class c join pg_namespace n on n.oid = c.relnamespace where c.oid = heir));
  abandoned rowbell.published;
begin
  select t.* into abandoned from rowbell.published_tables() t where t.id = any (ids) and t.relation is null;
  abandoned.relation := heir;
  return abandoned;
end $$;

-- Returns the arguments of publish, and adds the table's present limits on access where the arguments leave them out:
-- scope, subscope, schema_scope and a ban on webhooks. The scope * asks for no scope.
-- A table that is made again, as after a reset of the schema, may get its scope column only from a later migration. It
-- keeps the column's name until then.
create or replace function rowbell.publish_keep_access(was rowbell.published, arguments jsonb, warns boolean)
returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  by_column constant boolean := arguments -> 'schema_scope' is distinct from 'true';
  options   jsonb;
  kept      jsonb := '{}'::jsonb;
begin
  if was.id is null then
    return arguments;
  end if;
  options := rowbell.published_settings(was);
  if arguments ->> 'scope' is null and arguments ->> 'schema_scope' is null and was.tenant is not null then
    kept := '{"schema_scope": true}';
  elsif arguments ->> 'scope' is null and was.scope is not null and by_column then
    if options ->> 'scope' is null and not was.scope_lost
       and exists (select from pg_trigger g where g.tgrelid = was.relation and g.tgname = '~rowbell_truncate') then
      raise exception 'rowbell.publish: table % has lost its scope column %', was.relation, quote_ident(was.scope)
        using errcode = 'undefined_column',
              hint = 'Name another. To let every subscriber see its changes, give * as the scope.';
    elsif options ->> 'scope' is null and warns then
      raise warning 'rowbell.publish: table % was made again without its scope column %, '
                    'so no tenant gets its events until it has a scope', was.relation, quote_ident(was.scope)
        using hint = 'Add that column, or name another. For no scope, give * as the scope.';
    end if;
    kept := jsonb_build_object('scope', coalesce(options ->> 'scope', was.scope));
  end if;
  if arguments ->> 'subscope' is null and was.subscope is not null
     and arguments ->> 'scope' is distinct from '*' and by_column then
    kept := kept || jsonb_build_object('subscope', options -> 'subscope');
  end if;
  if arguments ->> 'webhook' is null and not was.webhook and rowbell.webhook_default() then
    kept := kept || jsonb_build_object('webhook', false);
  end if;
  return arguments || kept;
end $$;

-- Returns the ids of the subscriptions that get events of a publication. A subscription with a scope gets no events
-- from a table that has no scope.
create or replace function rowbell.published_subscribers(publication rowbell.published) returns int[]
language sql stable
return array(select distinct r.subscription_id from rowbell.event_types t join rowbell.routes r on r.type_id = t.id
              where t.type in ((publication).name || '.create', (publication).name || '.update',
                               (publication).name || '.delete')
                and (r.scope is null or (publication).scope is not null or (publication).tenant is not null));

-- Returns the entries of all owners that a change of a table can affect.
create or replace function rowbell.table_readers(publication rowbell.published) returns rowbell.entries
language sql stable
return (array(select o.type_id from rowbell.object_types o where (publication).name = any (rowbell.object_tables(o))),
        array(select s.id from rowbell.subscriptions s
               where s.id = any (rowbell.published_subscribers(publication)
                                 || array(select j.id from rowbell.join_indexes((publication).name) j))
                 and not rowbell.is_internal(s)))::rowbell.entries;

-- Refuses to let a table that was made again with its rows lose its key or its soft delete, unless the caller says so.
-- An empty one may come from a reset, whose later migrations bring the column and the option again.
create or replace function rowbell.publish_check_legacy(
  earlier rowbell.published, wanted rowbell.published, arguments jsonb)
returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.refuse('rowbell.publish', format(
            'table %1$s replaces one whose %2$s was %3$s, which does not suit it. Name another with --%4$s, or do '
            'without: rowbell table set %1$s --unset %4$s',
            wanted.relation, o.name, o.former, replace(o.name, '_', '-')))
     from (values ('soft_delete', earlier.soft_delete::text, wanted.soft_delete is null),
                  ('key', array_to_string(earlier.key, ','), wanted.key = '{}' and earlier.key <> '{}'))
          as o (name, former, is_lost)
    where o.former is not null and o.is_lost and not arguments ? o.name
      and not rowbell.is_following() and not arguments ? 'is_entry'
      and exists (select from rowbell.table_tree(wanted.relation) as t where rowbell.may_have_had_rows(t));
end $$;

-- Warns of the options that a table made again has not taken over, and of the subscribers that a publication has lost.
-- Other owners' subscriptions are only counted.
create or replace function rowbell.publish_tell_losses(
  caller name, was rowbell.published, publication rowbell.published, arguments jsonb, subscribers int[])
returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  before   constant jsonb := rowbell.published_settings(was);
  after    constant jsonb := rowbell.published_settings(publication);
  included constant text[] := rowbell.included_names(
    jsonb_populate_record(publication, jsonb_build_object('renamed', rowbell.published_renames(publication))));
  removed  constant text[] := array(select unnest(rowbell.included_names(was)) except select unnest(included));
  dropped  text;
  silenced text;
begin
  -- capture has a default of its own, so its absence cannot be seen.
  select string_agg(format('%s %s', o.name, before -> o.name), ', ' order by o.name) into dropped
    from jsonb_object_keys(rowbell.publish_option_types()) as o (name)
   where (arguments ->> o.name is null or o.name in ('scope', 'subscope', 'schema_scope')
          or o.name = 'capture' and publication.capture = 'rows')
     and before ->> o.name is not null and before -> o.name not in (after -> o.name, '[]');
  if dropped is not null and was.id <> publication.id then
    raise warning 'rowbell.publish: table % lacks these options of the table that it replaces: %',
      publication.relation, dropped;
  end if;

  select concat_ws(', ', string_agg(s.name, ', ' order by s.name) filter (where rowbell.may_manage(caller, s.owner)),
                   nullif(count(*) filter (where not rowbell.may_manage(caller, s.owner)), 0) || ' of other owners')
    into silenced from rowbell.subscriptions s
   where s.id in (select unnest(subscribers) except select unnest(rowbell.published_subscribers(publication)))
     and not rowbell.is_internal(s)   -- objects_warn names its types
     and (arguments -> 'followers' ? s.name) is not true;   -- apply names those whose types it changes next
  if silenced <> '' then
    raise warning 'rowbell.publish: these subscriptions get no more events of table %: %',
      publication.relation, silenced;
  end if;

  if removed <> '{}' then
    select concat_ws(', ', string_agg(s.name, ', ' order by s.name) filter (where rowbell.may_manage(caller, s.owner)),
                     nullif(count(*) filter (where not rowbell.may_manage(caller, s.owner)), 0) || ' of other owners')
      into silenced from rowbell.subscriptions s
     where s.id = any (subscribers) and rowbell.values_columns(s) && removed;
    if silenced <> '' then
      raise warning 'rowbell.publish: these subscriptions receive or filter by a column '
                    'that table % no longer includes: %', publication.relation, silenced;
    end if;
  end if;
end $$;

-- True if indexes must walk the table, because no event would tell them of its rows: the table is new to them, its rows
-- have other addresses now, or columns are watched whose updates were ignored.
create or replace function rowbell.publish_needs_walk(was rowbell.published, publication rowbell.published)
returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  unrelated constant text[] := '{subscope,watch,webhook,capture,lastval,lost,include,context,net}'::text[];
begin
  return was.relation_oid is distinct from publication.relation_oid
     or rowbell.published_settings(was) - unrelated <> rowbell.published_settings(publication) - unrelated
     or rowbell.published_settings(was) -> 'lost' ?| array[was.scope, was.soft_delete]::text[]
     or was.watch is not null
        and (publication.watch is null
             or not (rowbell.published_settings(was) -> 'watch') @> to_jsonb(publication.watch));
end $$;

-- Queues walks for the indexes that hold or join the table, if the change from `was` to `publication` needs them.
create or replace function rowbell.publish_walk(was rowbell.published, publication rowbell.published) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if rowbell.publish_needs_walk(was, publication) then
    perform rowbell.indexes_follow_name(was.name, publication.name);
    perform rowbell.index_keep_columns(s.id, array[publication]) from rowbell.published_indexes(publication) s;
    perform rowbell.queue_walk(s, publication.name) from rowbell.published_indexes(publication) s;
    perform rowbell.join_follow_table(publication);
  end if;
end $$;

-- Returns the options of an earlier table that suit the table which has taken its place. publish_keep_access adds the
-- limits on access.
create or replace function rowbell.published_legacy(earlier rowbell.published) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  options jsonb := rowbell.published_settings(earlier) - '{scope,subscope,schema_scope,webhook,lost}'::text[];
begin
  if array_position(rowbell.table_columns(earlier.relation), options ->> 'soft_delete') is null then
    options := options - 'soft_delete';
  end if;
  begin
    earlier.key := rowbell.call_texts(options, 'key');
    perform rowbell.publish_check_key(earlier);
  exception when invalid_column_reference or not_null_violation then
    earlier.key := '{}';
  end;
  return options - case when earlier.key = '{}' then 'key' else '' end;
end $$;

-- INTERNAL for everybody. It checks its caller's rights itself.
-- Returns the options that one of the caller's tables keeps, with the current column names. `lost` lists dropped
-- columns. `is_captured` is false if they are those of a table that it replaces, whose published name may be `name`.
-- Returns NULL if there is none either.
create or replace function rowbell.published_present_as(
  relation regclass, name text default null, ticket text default rowbell.caller_ticket())
returns jsonb
language plpgsql security definer set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  caller constant name := rowbell.caller_of(ticket);
  was    rowbell.published := rowbell.published_of(relation);
begin
  if not rowbell.owns(caller, relation) then
    return null;
  elsif exists (select from rowbell.published_tables() t where t.id = was.id and t.relation is not null) then
    return rowbell.published_settings(was)
           || jsonb_build_object('include', rowbell.published_include(was, as_given => true), 'is_captured', true);
  elsif was.id is null then
    was := rowbell.published_abandoned(
      coalesce(name, (select c.relname from pg_class c where c.oid = published_present_as.relation)), relation);
  end if;
  return case when was.id is not null then rowbell.published_legacy(was) || '{"is_captured": false}' end;
end $$;

-- INTERNAL for everybody. Public functions call it with their caller's rights.
-- Publishes a table with some options changed; null restores a default. Returns false if nothing had to change.
create or replace function rowbell.publish_changes(relation regclass, changes jsonb) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  present jsonb := rowbell.published_present_as(relation, changes ->> 'name');
  changed boolean;
begin
  if present is not null
     and exists (select from jsonb_each(changes - 'followers') c
                  where c.value <> coalesce(present -> c.key, 'null')) then
    -- Take only the publication lock. Without it, we could undo a concurrent change.
    perform rowbell.lock_gently('{}', 'share row exclusive');
    present := rowbell.published_present_as(relation, changes ->> 'name');
  end if;
  present := present - case when present -> 'net' = 'true' then 'net' else '' end;   -- the default, wherever it can be
  if present -> 'is_captured' is distinct from 'true' then
    return rowbell.publish_exactly(relation, jsonb_strip_nulls(coalesce(present, '{}') - 'is_captured') || changes);
  end if;
  -- One kind of scope replaces the other. Each default is spelled out where publish_keep_access would keep a limit.
  if changes -> 'scope' = 'null' or changes -> 'schema_scope' = 'true' and not changes ? 'scope' then
    changes := '{"subscope": null}' || changes || '{"scope": "*"}';
  elsif changes ->> 'scope' = '*' then
    changes := '{"subscope": null, "schema_scope": null}' || changes;
  elsif changes ? 'scope' then
    changes := '{"schema_scope": null}' || changes;
  end if;
  changed := rowbell.publish_exactly(
    relation,
    jsonb_build_object('webhook', rowbell.webhook_default(), 'subscope', '[]'::jsonb, 'schema_scope', false)
      || jsonb_strip_nulls(present - '{is_captured,lost}'::text[] || changes));
  if present ->> 'lost' is not null then
    raise warning 'rowbell: table % is now captured without its column %',
      relation, array_to_string(rowbell.call_texts(present, 'lost'), ', ');
  end if;
  return changed;
end $$;

-- PUBLIC for everybody.
-- Changes some options of a published table, and keeps the others. `changes` is as in publish_table; null restores a
-- default. Renamed columns are followed, so '{}' repairs a table after a rename. It needs the rights of publish.
create or replace function rowbell.set_published(relation regclass, changes jsonb) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.publish_check_json('rowbell.set_published', changes);
  perform rowbell.lock_gently('{}', 'share row exclusive');
  -- A table that replaces another can give up an option of that one (publish_check_legacy).
  if (rowbell.published_present_as(relation) -> 'is_captured' = 'true' or rowbell.published_present_as(relation)
      is not null and (changes -> 'soft_delete' = 'null' or changes -> 'key' = 'null')) is not true then
    raise exception 'rowbell.set_published: % is not a published table of %', relation, quote_ident(current_user)
      using errcode = 'undefined_object',
        hint = 'Only its owner may change it. '
               'If it is not published, or its triggers are gone, call rowbell.publish_table.';
  end if;
  perform rowbell.publish_changes(relation, changes);
end $$;
