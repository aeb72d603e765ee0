-- The object types that a subscription gets, and its problems with them. reader_problems.sql says what a problem is.

-- Returns the name of the table whose scope the events of an object type have: its root, or the root's parent.
create or replace function rowbell.object_scope_table(declared rowbell.object_types) returns text
language sql immutable
return (declared).settings -> 'joined' -> (coalesce(((declared).settings -> 'scope_node')::int, 1) - 1) ->> 'name';

-- True if a backfill can send objects under this type, with the op `read`.
create or replace function rowbell.object_has_reads(declared rowbell.object_types) returns boolean
language sql immutable
return (declared).source ? 'track' and coalesce((declared).source -> 'operations' ?| case
         when (declared).source ? 'becomes' then '{create}'::text[] else '{create,update}' end, true);

-- True if some events of this type have `changed` and `previous`.
create or replace function rowbell.object_has_changes(declared rowbell.object_types) returns boolean
language sql immutable
return (declared).source ? 'track' and coalesce((declared).source -> 'operations' ? 'update', true);

-- Returns the object types that a subscription asks for and may get. It need not be stored.
--   in_scope  false if the subscription has a scope and the type's events have none, so that it gets none of them
create or replace function rowbell.subscribed_objects(target rowbell.subscriptions)
returns table (type text, declared rowbell.object_types, in_scope boolean)
language plpgsql stable rows 3 set search_path = pg_catalog, pg_temp
set jit = off set plan_cache_mode = force_generic_plan as $$
begin
  return query
  select t.type, o,
         target.scope is null or (select p.scope is not null from rowbell.published p
                                   where p.name = rowbell.object_scope_table(o) limit 1) is not false
    from rowbell.object_types o
   cross join lateral (select y.type from rowbell.event_types y
                        where y.id = o.type_id and rowbell.route_wanted(target, y) limit 1) t;
end $$;

-- True if a subscription gets the events of an object type.
create or replace function rowbell.gets_objects(target rowbell.subscriptions) returns boolean
language sql stable
return exists (select from rowbell.subscribed_objects(target) o where o.in_scope);

-- False if no event of an object type has anything at a path of rowbell.condition_comparisons. What lies within a
-- column, or behind a wildcard or a join table, is not examined.
create or replace function rowbell.object_has_path(declared rowbell.object_types, path text, has_context boolean)
returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  names   constant text[] := array(   -- NULL for a wildcard
    select m[1]::jsonb #>> '{}' from regexp_matches(path, $re$\.(?:("(?:[^"\\]|\\.)*")|\*)$re$, 'g') as m);
  node    int := 1;
  members text[] := rowbell.call_texts(declared.settings, 'fields')
                    || array(select jsonb_object_keys(declared.source -> 'compute'));
  is_open boolean;
  member  text;
begin
  if names[1] in ('changed', 'previous') and not rowbell.object_has_changes(declared) then
    return false;
  elsif names[1] = 'changed' then
    return names[2] is null;
  elsif names[1] not in ('object', 'previous') then
    return names[1] in ('key', 'op', 'version', 'omitted') or has_context and names[1] in ('context', 'traceparent');
  end if;
  foreach member in array names[2:] loop
    exit when is_open or names[1] is null or member is null or member = any (members);
    select n.id, n.columns, n.through into node, members, is_open
      from rowbell.join_nodes(declared.settings) n where n.parent = node and n.field = member
       and (node = 1 and declared.settings -> 'unsent' ? member) is not true;
    if not found then
      return false;
    end if;
  end loop;
  return true;
end $$;

-- Returns why a comparison is never true for an object type, or NULL if it can be. The arguments are the columns of
-- rowbell.condition_comparisons. The hint is meant for the role `reader`.
create or replace function rowbell.object_comparison_problem(
  target rowbell.subscriptions, declared rowbell.object_types, path text, sign text, other text, reader name,
  out problem text, out hint text)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  field constant text[] := regexp_match(path, '^([$][.]"(?:object|previous)")[.]"([^"]*)"');
  root  rowbell.published := rowbell.published_named(declared.source ->> 'from');
begin
  if not rowbell.object_has_path(declared, path, target.settings @> '{"context": true}') then
    problem := 'has no such field';
    hint := coalesce('Did you mean: ' || rowbell.condition_corrected(target.condition::text, target.types),
                     'A field of the object is written as in $.object.total.');
  elsif path = '$."op"' and sign = '==' and other ^@ '"' then
    problem := case when not coalesce(declared.source -> 'operations', '["create", "update", "delete"]') @> other::jsonb
                       and not (other = '"read"' and rowbell.object_has_reads(declared))
                  then 'never has that op' end;
  elsif path ^@ '$."changed"' and sign = '==' and other ^@ '"' then
    select 'has no such field', '`changed` names the top-level fields of the object.' into problem, hint
     where not rowbell.object_has_path(declared, '$."object".' || other, false);
  elsif not other ^@ '$' and (path = '$."key"' or declared.settings -> 'fields' ? field[2]) then
    -- The key and the columns of the root look as they do in the root's own events.
    root.include := root.include || case when declared.source ? 'track' then field[2:]::name[] end;
    target.condition := concat_ws(' ', substring(target.condition::text, '^strict'),
                                  regexp_replace(path, '^[$][.]"(object|previous)"', '$."new"'),
                                  sign, other)::jsonpath;
    select 'never has such a value there', replace(c.hint, '$."new"', coalesce(field[1], '')) into problem, hint
      from rowbell.table_comparison_problems(target, root, reader) c
     where c.problem is not null;
  end if;
end $$;

-- Returns the problems that a subscription has with object types, as rowbell.reader_problems does. A comparison may be
-- meant for its other events: any for a recorded event, and any outside $.object for a row change.
create or replace function rowbell.subscribed_object_problems(target rowbell.subscriptions, reader name)
returns table (rule text, detail text, hint text)
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp as $$
declare
  only_rows boolean;   -- its other types are all of tables; NULL if it has none
begin
  if not exists (select from rowbell.subscribed_objects(target)) then
    return;
  end if;
  return query
  select 'table has no scope',
         format('it has a scope, so it gets no event of a type without one: %s',
                left(string_agg(o.type, ', ' order by o.type), 300)),
         'Publish the type''s root with a scope, or give the type the scope of a parent.'
    from rowbell.subscribed_objects(target) o where not o.in_scope and '*' <> all (target.types)
  having count(*) > 0;
  if target.condition is null or target.condition_aside then
    return;
  end if;
  select bool_and(t.published_id is not null) into only_rows from rowbell.event_types t
   where t.id not in (select o.type_id from rowbell.object_types o) and rowbell.route_wanted(target, t);
  return query
  select 'condition cannot match',
         format('its condition has %s, but %s', c.written, min('type ' || o.type || ' ' || f.problem)), min(f.hint)
    from rowbell.condition_comparisons(target.condition) c cross join rowbell.subscribed_objects(target) o
   cross join rowbell.object_comparison_problem(target, o.declared, c.path, c.sign, c.other, reader) f
   where only_rows is null or only_rows and c.path ~ '^[$][.]"(object|previous)"'
   group by c.written having bool_and(f.problem is not null);
end $$;
