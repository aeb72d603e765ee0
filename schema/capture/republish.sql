-- Publishing a table that is published already. publish replaces all options, but access widens only if the caller says so, and what
-- it drops is named. set_published changes some options and keeps the rest.

-- The options of a publication, with the current names of its columns. `lost` lists dropped columns; in subscope, they are null.
create or replace function rowbell.published_options(p rowbell.published) returns jsonb
language sql stable
begin atomic
  select jsonb_build_object(
           'name', (p).name,
           'key', coalesce(case when bool_and(c.now is not null) filter (where c.was = any ((p).key))
                             then array_agg(c.now::text order by array_position((p).key, c.was)) filter (where c.was = any ((p).key)) end, '{}'),
           'scope', min(c.now::text) filter (where c.was = (p).scope),
           'subscope', array(select n.now::text from unnest((p).subscope) with ordinality as s(was, i)
                               left join rowbell.published_columns(p) n on n.was = s.was order by s.i),
           'soft_delete', min(c.now::text) filter (where c.was = (p).soft_delete),
           'watch', case when (p).watch is not null
                         then coalesce(array_agg(c.now::text) filter (where c.was = any ((p).watch) and c.now is not null), '{}') end,
           'webhook', (p).webhook, 'capture', (p).capture, 'lastval', (p).lastval,
           'lost', array_agg(c.was::text) filter (where c.now is null))
    from rowbell.published_columns(p) c;
end;

-- The publication of this name, if it has lost its table, as that of the table that takes the name. The id is NULL if there is none.
create or replace function rowbell.published_abandoned(name text, heir oid) returns rowbell.published
language plpgsql stable set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  p rowbell.published;
begin
  select t.* into p from rowbell.published_tables() t where t.name = published_abandoned.name and t.relation is null;
  p.relation := heir;
  return p;
end $$;

-- The arguments of publish, with the limits on access that they leave out: scope, subscope and a ban on webhooks. The scope * asks for
-- none.
create or replace function rowbell.publish_keep_access(was rowbell.published, arguments jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  options jsonb;
  kept    jsonb := '{}'::jsonb;
begin
  if was.id is null then
    return arguments;
  end if;
  options := rowbell.published_options(was);
  if arguments ->> 'scope' is null and was.scope is not null then
    if options ->> 'scope' is null and not rowbell.is_following() then
      raise exception 'rowbell.publish: table % has lost its scope column %', was.relation, quote_ident(was.scope) using errcode = 'undefined_column',
        hint = 'Name another. To let every subscriber see its changes, give * as the scope.';
    end if;
    kept := jsonb_strip_nulls(jsonb_build_object('scope', options -> 'scope'));
  end if;
  if arguments ->> 'subscope' is null and was.subscope is not null and arguments ->> 'scope' is distinct from '*' then
    kept := kept || jsonb_build_object('subscope', options -> 'subscope');
  end if;
  if arguments ->> 'webhook' is null and not was.webhook and rowbell.webhook_default() then
    kept := kept || jsonb_build_object('webhook', false);
  end if;
  if kept <> '{}' and arguments ->> 'step' = 'look' then
    raise warning 'rowbell.publish: table % keeps %, because access widens only on request: see rowbell published set, or rowbell.set_published',
      was.relation, kept;
  end if;
  return arguments || kept;
end $$;

-- The subscriptions that get events of a publication. One with a scope gets none from a table that has no scope.
create or replace function rowbell.published_subscribers(p rowbell.published) returns int[]
language sql stable
return array(select distinct r.subscription_id from rowbell.event_types t join rowbell.routes r on r.type_id = t.id
              where t.type in ((p).name || '.create', (p).name || '.update', (p).name || '.delete') and (r.scope is null or (p).scope is not null));

-- Warns of the options that a new publication has dropped, and of the subscribers that it has lost.
-- Other owners' subscriptions are only counted.
create or replace function rowbell.publish_tell_losses(caller name, was rowbell.published, p rowbell.published, arguments jsonb, subscribers int[])
returns void language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  before   constant jsonb := rowbell.published_options(was);
  after    constant jsonb := rowbell.published_options(p);
  dropped  text;
  silenced text;
begin
  -- capture has a default of its own, so its absence cannot be seen.
  select string_agg(format('%s %s', o.name, before -> o.name), ', ' order by o.name) into dropped
    from unnest('{capture,key,lastval,name,scope,soft_delete,subscope,watch,webhook}'::text[]) as o (name)
   where (arguments ->> o.name is null or o.name in ('scope', 'subscope') or o.name = 'capture' and p.capture = 'rows')
     and before ->> o.name is not null and before -> o.name not in (after -> o.name, '[]');
  if dropped is not null then
    raise warning 'rowbell.publish: table % no longer has %. Only rowbell published set and rowbell.set_published keep the options '
                  'that you leave out', p.relation, dropped;
  end if;

  select concat_ws(', ', string_agg(s.name, ', ' order by s.name) filter (where rowbell.may_manage(caller, s.owner)),
                   nullif(count(*) filter (where not rowbell.may_manage(caller, s.owner)), 0) || ' of other owners')
    into silenced from rowbell.subscriptions s
   where s.id in (select unnest(subscribers) except select unnest(rowbell.published_subscribers(p)));
  if silenced <> '' then
    raise warning 'rowbell.publish: these subscriptions get no more events of table %: %', p.relation, silenced;
  end if;
end $$;

-- Walks a table for its indexes, if no event tells them of its rows: the table is new to them, its rows have other addresses now, or
-- columns are watched whose updates were ignored.
create or replace function rowbell.publish_walk(was rowbell.published, p rowbell.published) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  unrelated constant text[] := '{subscope,watch,webhook,capture,lastval,lost}'::text[];
begin
  if was.relation_oid is distinct from p.relation_oid or rowbell.published_options(was) - unrelated <> rowbell.published_options(p) - unrelated
     or rowbell.published_options(was) -> 'lost' ?| array[was.scope, was.soft_delete]::text[]
     or was.watch is not null and (p.watch is null or not (rowbell.published_options(was) -> 'watch') @> to_jsonb(p.watch)) then
    perform rowbell.queue_walk(s, p.name) from rowbell.published_indexes(p) s;
  end if;
end $$;

-- PUBLIC
-- Changes some options of a published table, and keeps the others. `changes` has the names of publish's arguments; null restores a
-- default. Renamed columns are followed, so '{}' repairs a table after a rename. It needs the rights of publish.
create or replace function rowbell.set_published(relation regclass, changes jsonb) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  types constant jsonb := '{"scope": "string", "subscope": "array", "soft_delete": "string", "watch": "array", "key": "array", "name": "string",
                            "webhook": "boolean", "capture": "string", "lastval": "boolean"}'::jsonb;
  fault   text;
  options record;
begin
  if jsonb_typeof(changes) is distinct from 'object' then
    raise exception 'rowbell.set_published: changes must be a JSON object' using errcode = 'invalid_parameter_value';
  end if;
  select case when types ? c.key then format('%s must be a JSON %s, or null', c.key, types ->> c.key)
              else format('there is no option %L: options are %s', c.key, (select string_agg(k, ', ' order by k) from jsonb_object_keys(types) k)) end
    into fault from jsonb_each(changes) c
   where not types ? c.key or jsonb_typeof(c.value) not in ('null', types ->> c.key) limit 1;
  if found then
    raise exception 'rowbell.set_published: %', fault using errcode = 'invalid_parameter_value';
  end if;

  perform rowbell.lock_gently('{}', 'share row exclusive');   -- only the publication lock: else we could undo a concurrent change
  select o.* into options
    from rowbell.published_now(array[relation::oid]) n
   cross join jsonb_to_record(to_jsonb(n) || case when changes -> 'scope' = 'null' then '{"subscope": null}' else '{}' end::jsonb || changes)
     as o (scope name, subscope name[], soft_delete name, watch name[], key name[], name text, webhook boolean, capture text, lastval boolean, lost name[])
   where n.relation = set_published.relation::oid;
  if not found then
    raise exception 'rowbell.set_published: % is not a published table of %', relation, quote_ident(current_user) using errcode = 'undefined_object',
      hint = 'Only its owner may change it. If it is not published, or its triggers are gone, call rowbell.publish.';
  end if;
  perform rowbell.publish(relation, case when changes -> 'scope' = 'null' then '*' else options.scope end, options.soft_delete, options.watch,
                          options.key, options.name, coalesce(options.webhook, rowbell.webhook_default()), options.capture, options.lastval,
                          coalesce(options.subscope, '{}'));
  if options.lost is not null then
    raise warning 'rowbell: table % is now captured without its column %', relation, array_to_string(options.lost, ', ');
  end if;
end $$;
