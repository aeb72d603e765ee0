-- rowbell.publish. It runs as the caller, who owns the table and can lock it and create its triggers. Steps that
-- need the schema's owner are in publish_steps.sql.

-- True if the capture functions equal those that would be generated now. Detects a renamed column, a changed type or a changed mode.
create or replace function rowbell.capture_is_current(p rowbell.published) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  -- Generating is slow, so it is skipped if nothing has changed since the functions were made.
  if (select m.fingerprint from rowbell.capture_made m where m.published_id = p.id) = rowbell.capture_inputs(p) || rowbell.capture_versions(p.id) then
    return true;
  end if;
  return bool_and(f.prosrc is not null)
    from unnest(rowbell.capture_kinds()) as op
    left join pg_proc f on f.oid = to_regprocedure(format('rowbell.%I()', 'capture_' || (p).id || '_' || op))
                       and f.prosrc = rowbell.capture_body(p, op);
end $$;

-- Stores a publication and its event types, and returns its id. It replaces those that it excludes, whose tables are gone.
create or replace function rowbell.publish_store(p rowbell.published, types_owner name) returns int
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  delete from rowbell.published o where o.id = any (rowbell.published_rivals(p.name, p.tenant)) and o.id is distinct from p.id;
  if p.id is null then
    insert into rowbell.published (id, name, key, scope, soft_delete, watch, webhook, attnums, relation_schema, relation_name, relation_oid, parts, capture, lastval,
                                   subscope, scope_lost, tenant, include, context, sources, net, shared) overriding system value
      values (coalesce(rowbell.structure_published_id(p.relation), nextval('rowbell.published_id_seq')),
              p.name, p.key, p.scope, p.soft_delete, p.watch, p.webhook, p.attnums, p.relation_schema, p.relation_name, p.relation_oid, p.parts, p.capture, p.lastval,
              p.subscope, p.scope_lost, p.tenant, p.include, p.context, p.sources, p.net, p.shared)
      returning id into p.id;
  else
    update rowbell.published o
       set name = p.name, key = p.key, scope = p.scope, soft_delete = p.soft_delete, watch = p.watch, webhook = p.webhook, attnums = p.attnums,
           capture = p.capture, lastval = p.lastval, subscope = p.subscope, scope_lost = p.scope_lost, tenant = p.tenant,
           include = p.include, context = p.context, sources = p.sources, net = p.net, shared = p.shared
     where o.id = p.id;
  end if;
  -- An existing type takes no number: later ones, which dumps contain, must not depend on how often a table was published.
  insert into rowbell.event_types (id, type, published_id, description, webhook, owner) overriding system value
    select coalesce((select t.id from rowbell.event_types t where t.type = p.name || '.' || op), nextval('rowbell.event_types_id_seq')),
           p.name || '.' || op, case when p.tenant is null then p.id else 0 end,
           format('A row of %s: %s', case when p.tenant is null then p.relation::text else p.name end, op), p.webhook, types_owner
      from unnest(array['create', 'update', 'delete']) as op
    on conflict on constraint event_types_type_key do update set published_id = excluded.published_id, webhook = excluded.webhook, owner = excluded.owner
      where (event_types.published_id, event_types.webhook) is distinct from (excluded.published_id, excluded.webhook)
         or excluded.published_id = 0 and event_types.owner <> excluded.owner;
  return p.id;
end $$;

-- INTERNAL for everybody. Public functions call it with their caller's rights.
-- Warns if a table has foreign partitions or children.
create or replace function rowbell.publish_warn_foreign(relation regclass) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  names text;
begin
  select string_agg(t.name, ', ') into names from jsonb_each_text(rowbell.published_parts(relation)) as t(oid, name)
   where (select c.relkind = 'f' from pg_class c where c.oid = t.oid::oid);
  if names is not null then
    raise warning 'rowbell.publish: below % are foreign tables (%): '
                  'a statement on it is reported as a change of the whole collection', relation, names
      using hint = 'Detach them, or publish the tables that hold rows here, to get an event for each row.';
  end if;
end $$;

-- INTERNAL for everybody. Public functions call it with their caller's rights.
-- Publishes a table with these options, in place of its former ones. Returns false if nothing had to change.
-- A session that publishes many tables makes its plans while Rowbell's tables are small, so they must use indexes at any size.
create or replace function rowbell.publish_exactly(relation regclass, options jsonb) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
#variable_conflict use_variable
declare
  lastval   boolean;
  capture   text;
  lock_timeout constant text := current_setting('lock_timeout');
  following constant text := coalesce(current_setting('rowbell.following', true), '');
  published record;
  missing   text[];
  alters    text[];
  ddl       text;
begin
  options := options || jsonb_build_object('capture', coalesce(options ->> 'capture', 'rows'));
  lastval := (options ->> 'lastval')::boolean;
  capture := rowbell.capture_mode(options ->> 'capture', rowbell.call_texts(options, 'include')::name[]);
  published := rowbell.publish_as(relation, options, dry_run => true);
  missing := array(select t.ddl from rowbell.publish_triggers(published.id, relation, capture, lastval) as t where not t.is_there);
  if not published.changed and missing = '{}' then
    return false;
  end if;
  -- Lock all tables that need new triggers first, in the weakest sufficient mode, so that later steps rarely wait.
  -- PostgreSQL copies the row triggers to each partition.
  perform rowbell.lock_gently(array(select unnest(case when t.target = relation and rowbell.is_partitioned(relation)
                                                       then array(select rowbell.publish_relations(relation))
                                                       else array[t.target::oid] end)
                                      from rowbell.publish_triggers(published.id, relation, capture, lastval) as t
                                     where not t.is_there
                                    union select t.target::oid from rowbell.cascade_triggers(relation, lastval) as t
                                           where not t.is_there and t.may_create), 'share row exclusive');
  perform set_config('lock_timeout', '1s', true);
  published := rowbell.publish_as(relation, options, dry_run => false);
  select coalesce(array_agg(t.ddl) filter (where t.name is not null), '{}'), coalesce(array_agg(t.ddl) filter (where t.name is null), '{}')
    into missing, alters from rowbell.publish_triggers(published.id, relation, capture, lastval) as t where not t.is_there;
  if missing || alters <> '{}' then
    perform rowbell.publish_lend_as(published.id, true), set_config('rowbell.following', 'triggers', true);
    foreach ddl in array missing loop
      execute ddl;
    end loop;
    begin
      foreach ddl in array alters loop
        execute ddl;
      end loop;
    exception when object_in_use then
      null;   -- the caller's transaction has deferred checks on the table; a dispatcher or the next publish alters it
    end;
    perform rowbell.publish_lend_as(published.id, false), set_config('rowbell.following', following, true);
    perform rowbell.publish_warn_foreign(relation) where missing <> '{}';
  end if;
  perform rowbell.publish_cascades(relation, lastval);
  perform set_config('lock_timeout', lock_timeout, true);   -- the setting would outlive the function
  return true;
end $$;

-- PUBLIC for everybody.
-- Publishes a table, with its options as one JSON object. common/rules/publish_options.def lists them. A published
-- table keeps the options that are left out or null. Returns false if nothing had to change.
create or replace function rowbell.publish_table(relation regclass, options jsonb default '{}') returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if relation is null then
    raise exception 'rowbell.publish: relation is NULL' using errcode = 'null_value_not_allowed';
  end if;
  perform rowbell.publish_check_json('rowbell.publish_table', options);
  return rowbell.publish_changes(relation, jsonb_strip_nulls(options));
end $$;

-- PUBLIC for publish.
-- Captures every change of `relation` from now on. For a published table, NULL keeps an option. Options:
--   scope        column whose value says who may see the row's address; NULL: as it is, *: none
--   subscope     up to 3 more columns that divide the scope for streams, such as a team (docs/browsers/rows.md)
--   soft_delete  column that is neither NULL nor false in a deleted row
--   watch        only updates that change one of these columns count; NULL: every column
--   key          unique, NOT NULL columns that address a row; NULL: the primary key, or none
--   name         `table` on the wire; NULL: the table's name without its schema
--   webhook      whether its events may be sent to webhooks; NULL: rowbell.webhook_default()
--   capture      rows: an event for each row; collection: one for each statement, at a constant cost
--   lastval      whether statements on it preserve lastval(); the default is true
-- Readers never wait. Writers wait while triggers are created (see rowbell.lock_gently). If nothing changes, no lock is taken.
create or replace function rowbell.publish(relation regclass, scope name default null, soft_delete name default null,
  watch name[] default null, key name[] default null, name text default null, webhook boolean default null, capture text default null,
  lastval boolean default null, subscope name[] default null)
returns void language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.publish_table(relation, jsonb_build_object(
    'scope', scope::text, 'soft_delete', soft_delete::text, 'watch', watch::text[], 'key', key::text[], 'name', name, 'webhook', webhook,
    'capture', capture, 'lastval', lastval, 'subscope', subscope::text[]));
end $$;
