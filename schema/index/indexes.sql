-- Index subscriptions: add_index and rebuild_index.

-- Queues a walk of one table for an index subscription, and returns its event.
create or replace function rowbell.queue_walk(s rowbell.subscriptions, table_name text) returns bigint
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  event bigint;
begin
  perform pg_current_xact_id();
  insert into rowbell.events as e (type_id, subject, data, fanned_out_at, fanout)
    select t.id, table_name, jsonb_build_object('table', table_name), now(), array[s.id] from rowbell.event_types t where t.type = 'rowbell.index.rebuild'
    returning e.seq into strict event;
  insert into rowbell.jobs (subscription_id, event_seq) values (s.id, event);
  perform rowbell.jobs_announce(s, event);
  return event;
end $$;

-- The tables of an index subscription.
create or replace function rowbell.index_tables(subscription int) returns setof rowbell.published
language sql stable
begin atomic
  select p.* from rowbell.published_tables() p
   where cardinality(p.key) > 0 and exists (select from rowbell.event_types t join rowbell.routes r on r.type_id = t.id
                                             where t.published_id = p.id and r.subscription_id = subscription and not r.joined);
end;

-- Queues a walk for each table of an index subscription. Rows: table and event.
create or replace function rowbell.queue_walks(s rowbell.subscriptions) returns table (name text, event bigint)
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  for name in select p.name from rowbell.index_tables(s.id) p order by p.name loop
    event := rowbell.queue_walk(s, name);
    return next;
  end loop;
end $$;

-- Makes the next writes overwrite every document of an engine that keeps versions. A stored version can be above the event sequence,
-- for example after a restore that follow_failover cannot detect.
create or replace function rowbell.raise_versions(s rowbell.subscriptions) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if s.settings ->> 'target' in ('opensearch', 'elasticsearch') then
    perform rowbell.raise_seq();
  end if;
end $$;

-- The worker of rebuild_index.
create or replace function rowbell.rebuild_index_as(caller name, arguments jsonb) returns jsonb
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  wanted constant text := arguments ->> 'subscription';
  s rowbell.subscriptions;
begin
  s := rowbell.subscription_require(caller, wanted);
  if s.kind <> 'index' then
    raise exception 'rowbell.rebuild_index: % is not an index', quote_literal(wanted) using errcode = 'undefined_object';
  end if;
  perform rowbell.raise_versions(s);
  return (select coalesce(jsonb_agg(jsonb_build_object('name', w.name, 'event', w.event)), '[]') from rowbell.queue_walks(s) as w);
end $$;

-- PUBLIC
-- Queues an online rebuild of each table of an index subscription. Rows: table and event.
create or replace function rowbell.rebuild_index(subscription text) returns table (name text, event bigint)
language plpgsql set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_column
declare
  done jsonb;
begin
  insert into rowbell.calls as c (name, arguments) values ('rebuild_index', jsonb_build_object('subscription', subscription))
    returning c.result into done;
  return query select r.name, r.event from jsonb_to_recordset(done) as r(name text, event bigint);
end $$;

-- The stored settings for the options of an index. An unavailable target is retried forever. A rejected document is poisoned at once.
create or replace function rowbell.index_settings(options jsonb) returns jsonb
language sql immutable
return '{"max_in_flight": 200}'::jsonb || case options ->> 'target' when 'postgres' then '{}' else '{"index": "{table}"}' end::jsonb
       || (options - '{authorization,secret,coalesce}'::text[])
       || '{"retry": [1000, 1000, 2000, 2000, 5000, 5000, 10000, 10000, 30000], "retry_forever": true}';

-- The worker of add_index.
create or replace function rowbell.add_index_as(caller name, arguments jsonb) returns jsonb
language plpgsql set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
#variable_conflict use_variable
declare
  name     constant text := arguments ->> 'name';
  types    constant text[] := array(select jsonb_array_elements_text(nullif(arguments -> 'types', 'null')));
  scope    constant text := arguments ->> 'scope';
  options  constant jsonb := rowbell.options_read(coalesce(nullif(arguments -> 'options', 'null'), '{}'));
  walked   text[];
  fault    text;
  added    rowbell.subscriptions;
begin
  perform rowbell.index_options_check('add_index', options);
  perform rowbell.owner_limit_check(caller);
  perform rowbell.subscription_types_check(types, 'index');
  added.types := types;
  added."coalesce" := options -> 'coalesce' is distinct from 'false';
  added.settings := rowbell.index_settings(options);
  added := rowbell.join_declare('add_index', null, added, true);
  perform rowbell.index_tables_check('add_index', caller, types, added.settings);
  begin
    insert into rowbell.subscriptions as s (name, kind, types, scope, owner, "coalesce", settings, secrets)
      values (name, 'index', types, rowbell.subscription_scope(caller, scope, (arguments ->> 'all_scopes')::boolean), caller,
              added."coalesce", added.settings,
              case when options ? 'secret' then array[options ->> 'secret']
                   when options ? 'authorization' then array['plain:' || (options ->> 'authorization')] else '{}' end)
      returning s.* into added;
  exception
    when unique_violation then
      raise exception 'rowbell.add_index: there is a subscription named % already', quote_literal(name) using errcode = 'duplicate_object';
    when check_violation then
      raise exception 'rowbell.add_index: % cannot be a name: letters, digits, . _ -, at most 100', coalesce(quote_literal(left(name, 200)), 'NULL')
        using errcode = 'invalid_parameter_value';
  end;
  insert into rowbell.subscription_state (subscription_id) values (added.id);
  walked := array(select w.name from rowbell.queue_walks(added) w);
  for fault in
      select format('the key column %I of table %s has the type %s, so it cannot use its index: each change reads the whole table',
                    a.attname, p.relation, a.atttypid::regtype)
        from rowbell.published_tables() p
        join pg_attribute a on a.attrelid = p.relation and a.attname = any (p.key) and not rowbell.index_own_type(a.atttypid)
       where p.name = any (walked) loop
    raise warning 'rowbell.add_index: %', fault;
  end loop;
  return to_jsonb(added.id);
end $$;

-- PUBLIC
-- Adds an index, which keeps the rows of some published tables searchable at a target. Existing rows are indexed at once. Options:
--   target         postgres | opensearch | elasticsearch | meilisearch
--   url            of the search engine; not with postgres
--   authorization  the value of the Authorization header, kept as a secret
--   secret         the authorization in stored form, plain:... Pass a sealed one to rotate_secret afterwards
--   columns        array of column names; without it every column
--   join           array of paths to columns of related tables, such as actors.name (docs/indexing.md)
--   language       text search configuration (postgres); default simple
--   index          name of the index of each table at the engine, such as app-{table}; default {table}. No other
--                  subscription may write to it
--   allow_http     true: the URL may be http:
--   max_in_flight  1 to 1000: how many changes one batch may take; default 200
--   coalesce       false: one job for each change; by default, changes of a row that are fanned out together share one job
-- scope: only rows of this scope; all_scopes: of every scope (rowbell.subscription_scope says who must give which).
create or replace function rowbell.add_index(name text, types text[], scope text default null, options jsonb default '{}',
                                            all_scopes boolean default false) returns int
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  done jsonb;
begin
  insert into rowbell.calls as c (name, arguments)
    values ('add_index', jsonb_build_object('name', add_index.name, 'types', types, 'scope', scope, 'options', options, 'all_scopes', all_scopes))
    returning c.result into done;
  return done::int;
end $$;
