-- Checks the paths of templates (values/body_templates.sql) against the schemas of the events' data.
-- The warnings and errors name only what the contract shows.

-- Returns a path as a text in which all elements of an array are alike: data.items[0].name.
create or replace function rowbell.path_text(path text[]) returns text
language sql stable
return regexp_replace(array_to_string(path, '.'), '[.]-?[0-9]+(?=[.]|$)', '[0]', 'g');

-- Returns the paths of a template that all events have.
create or replace function rowbell.template_fixed_paths() returns text[]
language sql stable
return array(select jsonb_object_keys(rowbell.template_envelope(0, now(), '', '', '', '', false, '{}')))
       || '{endpoint,endpoint.id,endpoint.url}'::text[];

-- Returns the path whose schema a placeholder has. That of `previous` already allows every member of the object.
create or replace function rowbell.template_schema_path(path text[]) returns text[]
language sql immutable
return case path[1] when 'previous_object' then '{data,previous}'::text[] || path[2:] else path end;

-- Returns the paths that the data of a schema can have. Only those that lead to one of `wanted` are followed, or all
-- if it is NULL. A path has a row for each alternative. is_open: it may have members that the schema does not list.
create or replace function rowbell.schema_paths(schema jsonb, wanted text[])
returns table (path text, is_open boolean, may_be_text boolean)
language plpgsql stable set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan as $$
begin
  return query
    with recursive nodes (at, part) as (
      select 'data', schema
      union
      select c.at, c.part
        from nodes n cross join lateral (
          select n.at, schema #> rowbell.schema_reference_path(n.part ->> '$ref') where n.part ? '$ref'
          union all
          select n.at, jsonb_path_query(n.part, choices)
            from unnest('{$.allOf[*], $.anyOf[*], $.oneOf[*]}'::jsonpath[]) as choices
           where n.part ?| '{allOf,anyOf,oneOf}'
          union all
          select n.at || case when m.key ~ '^-?[0-9]+$' then '[0]' else '.' || m.key end, m.value
            from jsonb_each(n.part -> 'properties') m
          union all
          select n.at || '[0]', case when n.part ? 'prefixItems' then '{}' else coalesce(n.part -> 'items', '{}') end
           where n.part -> 'type' ? 'array') as c (at, part)
       where case when wanted is null then length(c.at) <= 100   -- a schema that refers to itself has no last path
                  else exists (select from unnest(wanted) w where starts_with(w, c.at)) end)
    select n.at,
           n.part -> 'additionalProperties' <> 'false' or n.part ? 'patternProperties'
             or is_leaf and not n.part ?| '{properties,additionalProperties}'
                and (n.part -> 'type' ? 'object') is not false,
           is_leaf and (n.part -> 'type' ? 'string') is not false
      from nodes n cross join lateral (select not n.part ?| '{$ref,allOf,anyOf,oneOf}') as l (is_leaf)
     limit case when wanted is null then 2000 end;
end $$;

-- Returns what to do about a path that none of these schemas has. A path's last name is the least likely to be wrong.
create or replace function rowbell.path_advice(target rowbell.subscriptions, steps text[], schemas jsonb[]) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  wrong   constant text := left(rowbell.path_text(steps), 200);
  nearest text;
begin
  select k.path into nearest
    from (select unnest(array[p.path, regexp_replace(p.path, '^data[.]previous(?=[.]|$)', 'previous_object')])
            from unnest(schemas) as schema cross join rowbell.schema_paths(schema, null) p
          union select unnest(rowbell.template_fixed_paths())) k (path)
   order by rowbell.text_similarity(k.path, wrong)
            + rowbell.text_similarity(split_part(k.path, '.', -1), split_part(wrong, '.', -1)) desc, k.path
   limit 1;
  return concat('the nearest is ', nearest, case
    when steps[1] = 'previous_object' then '. Only the updates of a tracked type have previous_object'
    when target.id is null or steps[1] <> 'data' then null
    when steps[2] in ('context', 'traceparent') and target.settings -> 'context' is distinct from 'true'
      then '. The context needs the option context'
    when steps[2] in ('old', 'new') and (target.settings -> 'include' ? steps[3]) is not true
      then '. A column must be in the option include, of the subscription and of its table'
    when steps[2] = 'previous' then '. Only the updates of a tracked type have previous, with fields of its object'
    when steps[2] = 'object' then '. An object has only the columns and joins of its type' end);
end $$;

-- Raises an error if a template has a path that none of its types has. Warns of one that only some of them have.
-- `types` and `schemas` are of equal length. Without types, nothing is known of the data.
create or replace function rowbell.template_paths_check(
  called text, option text, target rowbell.subscriptions, template text, types text[], schemas jsonb[])
returns void
language plpgsql stable set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan as $$
declare
  parts    constant rowbell.template_part[] := rowbell.template_parts(template);
  wanted   constant text[] := array(select rowbell.path_text(steps)
                                      from unnest(parts) p, rowbell.template_schema_path(p.path) as steps
                                     where steps[1] = 'data');
  used     record;
  gaps     text[];
begin
  for used in
      with known as materialized (
        select t.type, p.* from unnest(types, schemas) as t (type, schema)
         cross join rowbell.schema_paths(t.schema, wanted) p where wanted <> '{}')
      select u.steps, u.path, u.needs_time, f.holders, f.may_be_text,
             u.steps[1] in ('data', 'previous_object') as varies
        from (select p.path as steps, rowbell.path_text(p.path) as path, min(p.ordinality) as place,
                     rowbell.path_text(rowbell.template_schema_path(p.path)) as sought,
                     bool_or(rowbell.template_filter_type(p.filter) = 'integer') as needs_time
                from unnest(parts) with ordinality p where p.path is not null group by p.path) u
       cross join lateral (
         select array_agg(distinct k.type) as holders, bool_or(k.may_be_text or k.path <> u.sought) as may_be_text
           from known k
          where (k.path = u.sought
                 or k.is_open and left(u.sought, length(k.path) + 1) in (k.path || '.', k.path || '['))
            and (u.sought = u.path or (rowbell.object_type_named(k.type)).source ? 'track')) f
       order by u.place loop
    continue when used.path = 'data.omitted';   -- it asks for collection events, also without values
    if (case when used.varies then types is not null and used.holders is null
             else used.path <> all (rowbell.template_fixed_paths()) end) then
      perform rowbell.option_refuse(called, format(
        '%s: %s has no %s: %s', option, case when cardinality(types) = 1 then types[1] else 'the event' end,
        left(used.path, 200), rowbell.path_advice(target, used.steps, schemas)), 'body', 'bodies');
    elsif used.needs_time and not coalesce(used.may_be_text, used.varies or used.path = 'timestamp') then
      perform rowbell.option_refuse(called, format('%s: %s is not a time', option, used.path), 'body', 'bodies');
    elsif not types <@ used.holders then
      gaps := gaps || format('%s in %s', used.path,
                             (select min(type) from unnest(types) as type where type <> all (used.holders)));
    end if;
  end loop;
  if gaps is not null then
    raise warning '%: % always has null for %', called, option, left(array_to_string(gaps, ', '), 300)
      using hint = 'A type can have a template of its own: see the option bodies, or --body-for.';
  end if;
end $$;

-- Checks the paths of all templates of a subscription, each for the types that it is used for. The events of backfills
-- and tests count only where `bodies` names them. patterns NULL: all types of the subscription.
create or replace function rowbell.templates_check(
  called text, caller name, target rowbell.subscriptions, patterns text[])
returns void
language plpgsql set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  bodies constant jsonb := target.settings -> 'bodies';
  use    record;
begin
  for use in
      with served as (
        select coalesce(key, case when target.settings ? 'body' then '' else ' ' end) as key,
               array_agg(t.type order by t.type) as types, array_agg(t.schema order by t.type) as schemas
          from rowbell.contract_schemas(caller, target, patterns) t
         cross join rowbell.template_key(bodies, t.type) as key
         where (key is not null or patterns is not null or t.kind <> 'backfill' and t.type <> 'rowbell.test')
           -- The body of a type is checked with the type.
           and rowbell.template_of(target, t.type) is not distinct from rowbell.template_own(target.settings, t.type)
         group by 1)
      select key, b.template, s.types, s.schemas
        from served s
        full join (select * from jsonb_each_text(bodies)
                   union all select '', target.settings ->> 'body' where target.settings ? 'body')
             as b (key, template) using (key)
       order by key loop
    if use.template is null then
      raise warning '%: the usual body is sent for %, because no template matches', called,
        left(array_to_string(use.types, ', '), 300);
    else
      perform rowbell.template_paths_check(called, case use.key when '' then 'body' else 'the body of ' || use.key end,
                                           target, use.template, use.types, use.schemas);
    end if;
  end loop;
end $$;
