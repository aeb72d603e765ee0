-- The schema of an object type's data. It comes from the catalog, and from the schema that the type declares for its
-- object. documents/join_read.sql explains the tree of joins in `settings`.

-- Returns the schema of a joined column's values, without null. Unlike capture, rowbell.column_json_sql writes every
-- type that is not built in as its text.
create or replace function rowbell.joined_value_schema(type oid, modifier int, options jsonb) returns jsonb
language sql stable
return (select case
          when rowbell.type_is_built_in(item) then rowbell.value_schema(type, modifier, options)
          when rowbell.type_contains(type, '{money}') then '{}'
          when item = type then as_text
          else jsonb_build_object('type', 'array', 'items', rowbell.schema_nullable(as_text)) end
          from coalesce(rowbell.type_element(type), type) as item
          join pg_type t on t.oid = rowbell.type_base(item)
         cross join rowbell.text_schema(t, options) as as_text);

-- Returns a made-up value of a column with this schema. Only its default tells what a column of JSON holds.
create or replace function rowbell.column_example(attribute pg_attribute, schema jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if schema = '{}' then
    return coalesce((select substring(pg_get_expr(d.adbin, 0), '^''([[][]]|[{][}])''::jsonb?$')::jsonb
                       from pg_attrdef d where d.adrelid = attribute.attrelid and d.adnum = attribute.attnum
                        and attribute.attgenerated = ''), 'null');
  end if;
  return coalesce(rowbell.column_choices(attribute) -> 0, rowbell.schema_example(schema));
end $$;

-- Returns the values that the CHECKs of a column list, as events have them. Printing a CHECK locks its table, and no
-- example is worth waiting for a migration.
create or replace function rowbell.column_choices(attribute pg_attribute) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp set lock_timeout = 1 as $$
begin
  return to_jsonb(array(select spelt from rowbell.column_check_lists(attribute) c, unnest(c.allowed) as choice,
                                          rowbell.column_spelling(attribute, choice) as spelt where spelt is not null));
exception when lock_not_available then
  return '[]'::jsonb;
end $$;

-- Returns the schema and an example of each member that the joins give a node's object. An array has one element in
-- the example. A single row can be null in spite of its foreign key, as when it has another scope.
create or replace function rowbell.joined_members(
  settings jsonb, node int, options jsonb, out schemas jsonb, out examples jsonb)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  child   record;
  schema  jsonb;
  example jsonb;
begin
  select coalesce(jsonb_object_agg(c.name, rowbell.column_schema(a.attrelid, a.attnum, value)), '{}'),
         coalesce(jsonb_object_agg(c.name, rowbell.column_example(a, value)), '{}')
    into schemas, examples
    from rowbell.join_nodes(settings) n cross join rowbell.published_named(n.name) p
   cross join unnest(n.columns) as c (name)
    join pg_attribute a on a.attrelid = p.relation and a.attname = rowbell.column_to_read(p, c.name)
   cross join rowbell.joined_value_schema(a.atttypid, a.atttypmod, options) as value
   where n.id = node;
  for child in
      select n.field, n.many, coalesce(beyond.id, n.id) as id
        from rowbell.join_nodes(settings) n
        left join rowbell.join_nodes(settings) beyond
          on beyond.parent = n.id and settings -> 'joined' -> (n.id - 1) -> 'through' = 'true'
       where n.parent = node and rowbell.object_sends(settings, n.parent, n.field) loop
    select rowbell.schema_object(m.schemas), m.examples into schema, example
      from rowbell.joined_members(settings, child.id, options) m;
    schemas := schemas || jsonb_build_object(child.field, case
      when child.many then jsonb_build_object('type', 'array', 'items', schema)
      else rowbell.schema_nullable(schema) end);
    examples := examples || jsonb_build_object(child.field, case
      when child.many then jsonb_build_array(example) else example end);
  end loop;
end $$;

-- Returns the schema of each computed member, from the types that compute_install has noted. Any of them can be null.
create or replace function rowbell.computed_schemas(declared rowbell.object_types, options jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  types constant jsonb := rowbell.json_or_null(obj_description(rowbell.compute_function(declared), 'pg_proc'));
begin
  return (select coalesce(jsonb_object_agg(member, rowbell.schema_nullable(
                   rowbell.value_schema(coalesce(t.oid, 'jsonb'::regtype::oid), -1, options))), '{}')
            from jsonb_object_keys(declared.source -> 'compute') as member
            left join pg_type t on t.typname = (types ->> member)::name and t.typnamespace = 'pg_catalog'::regnamespace
                               and t.typname !~ 'money');   -- which capture writes in another way
end $$;

-- Returns the schema of each of the root's columns. A tracked type reads them as it reads those of joins.
create or replace function rowbell.field_schemas(declared rowbell.object_types, options jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return (
    select coalesce(jsonb_object_agg(field, rowbell.column_schema(a.attrelid, a.attnum, case
             when declared.source ? 'track' then rowbell.joined_value_schema(a.atttypid, a.atttypmod, options)
             else rowbell.value_schema(a.atttypid, a.atttypmod, options) end)), '{}')
      from rowbell.published_named(declared.source ->> 'from') p
     cross join jsonb_array_elements_text(declared.settings -> 'fields') as field
      join pg_attribute a on a.attrelid = p.relation and a.attname = rowbell.included_column(p, field)
     where declared.source ? 'track' or field = any (rowbell.included_names(p)));
end $$;

-- Returns the schema that the catalog gives a type's object. `numbers` is that option of a subscription.
create or replace function rowbell.object_own_schema(declared rowbell.object_types, numbers jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  options constant jsonb :=
    jsonb_strip_nulls(jsonb_build_object('numbers', numbers, 'utc', declared.settings -> 'utc'));
begin
  return rowbell.schema_object(
    rowbell.field_schemas(declared, options) || rowbell.computed_schemas(declared, options - 'utc')
    || (rowbell.joined_members(declared.settings, 1, options)).schemas);
end $$;

-- Returns a part of an object's own schema with what the declared schema says of it, and where the two contradict each
-- other. There the own schema stays. It also decides which members the object and its joins have.
create or replace function rowbell.schema_refined(
  whole jsonb, own jsonb, given jsonb, at text, out schema jsonb, out problems text[])
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  core  constant jsonb := rowbell.schema_core(whole, given);
  sorts constant text[] := case when own <> '{}' and given is not null then rowbell.schema_sorts(whole, given) end;
  sort  constant text := replace(jsonb_path_query_first(rowbell.schema_core(own, own), '$.type[*]') #>> '{}',
                                 'integer', 'number');
  name  text;
  below record;
begin
  schema := own;
  if given is null then
    return;
  elsif sort <> all (sorts) and sorts <> '{}' then
    problems := array[format('%s is a JSON %s, and no %s', at, sort, array_to_string(sorts, ' or '))];
    return;
  elsif not own ? 'properties' and own #> '{items,properties}' is null then
    schema := case when own = '{}' or sorts <> '{}' then given else own || core end;
    return;
  end if;
  schema := own || jsonb_strip_nulls(jsonb_build_object('description', core -> 'description'));
  if own ? 'items' then
    below := rowbell.schema_refined(whole, own -> 'items', core -> 'items', at || '[0]');
    schema := jsonb_set(schema, '{items}', below.schema);
    problems := below.problems;
    return;
  end if;
  for name in select jsonb_object_keys(own -> 'properties') union select jsonb_object_keys(core -> 'properties')
              union select unnest(rowbell.call_texts(core, 'required')) order by 1 loop
    if not own -> 'properties' ? name then
      problems := problems || format('%s.%s is unknown', at, left(name, 63));
    elsif core -> 'properties' ? name then
      below := rowbell.schema_refined(whole, own -> 'properties' -> name, core -> 'properties' -> name,
                                      at || '.' || name);
      schema := jsonb_set(schema, array['properties', name], below.schema);
      problems := problems || below.problems;
    elsif core -> 'additionalProperties' = 'false' then
      problems := problems || format('%s lacks %s, and allows no other fields', at, name);
    end if;
  end loop;
end $$;

-- Returns the keys `schema` and `example` that hold for a type. One with `of` takes those that it lacks from the other.
create or replace function rowbell.object_schema_options(declared rowbell.object_types) returns jsonb
language sql stable
return rowbell.type_schema_options((declared).source ->> 'of')
       || rowbell.type_schema_options((rowbell.object_head(declared)).name);

-- Returns the flat schema of a type's object, given its own, and the problems of the declared one.
create or replace function rowbell.object_schema(
  declared rowbell.object_types, own jsonb, out schema jsonb, out problems text[])
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  flat constant jsonb := rowbell.schema_flat(rowbell.object_schema_options(declared) -> 'schema');
  top  constant jsonb := coalesce(flat #> rowbell.schema_reference_path(flat ->> '$ref'), flat);
begin
  if top ?| '{allOf,anyOf,oneOf}' then
    schema := own;
    problems := '{"schema must list the fields under properties, without allOf, anyOf or oneOf around them"}'::text[];
    return;
  end if;
  select rowbell.schema_with_definitions(r.schema, flat), r.problems into schema, problems
    from rowbell.schema_refined(flat, own, top, 'schema') r;
end $$;

-- Returns the schema and an example of an object type's data. As for a row event, the data has one of two forms: the
-- whole object, or the member `omitted` and a part of it.
create or replace function rowbell.object_contract(
  target rowbell.subscriptions, type text, out schema jsonb, out example jsonb)
language plpgsql stable set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  stored  constant rowbell.object_types := rowbell.object_type_named(type);
  own     constant jsonb := rowbell.object_own_schema(stored, null);
  object  jsonb := (rowbell.object_schema(stored, own)).schema;
  extras  jsonb := rowbell.context_members(target);
  address constant jsonb := jsonb_build_object(
    'key', '{"type": "string", "examples": ["rowbell-test"]}'::jsonb,
    'op', jsonb_build_object('type', 'string', 'enum', rowbell.object_event_ops(stored)),
    'version', rowbell.version_schema());
  whole   jsonb;
begin
  example := (rowbell.object_example(stored, own, object)).data;
  if target.settings ->> 'numbers' = 'strings' then
    example := rowbell.numbers_as_strings(example);
    object := case when object = own then rowbell.object_own_schema(stored, '"strings"')
                   else rowbell.schema_numbers_as_strings(object) end;
  end if;
  whole := jsonb_build_object('object', object - '$defs');
  if rowbell.object_has_changes(stored) then
    extras := extras || jsonb_build_object('changed', '{"type": "array", "items": {"type": "string"}}'::jsonb,
                                           'previous', (whole -> 'object') - 'required');
  end if;
  schema := rowbell.schema_with_definitions(rowbell.schema_union(
    rowbell.schema_object(address || whole, extras || '{"omitted": {"not": {}}}'),
    rowbell.schema_object(address || (whole #- '{object,required}')
                          || '{"omitted": {"type": "array", "items": {"type": "string"}}}', extras)), object);
end $$;
