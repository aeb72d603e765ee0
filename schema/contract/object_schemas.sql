-- The schema and the example of an object type's data. They come from the catalog, and no row is read.
-- documents/join_read.sql explains the tree of joins in `settings`.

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
         coalesce(jsonb_object_agg(c.name, rowbell.schema_example(value)), '{}')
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

-- Returns the schema and an example of an object type's data. As for a row event, the data has one of two forms: the
-- whole object, or the member `omitted` and a part of it.
create or replace function rowbell.object_contract(
  target rowbell.subscriptions, type text, out schema jsonb, out example jsonb)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  stored  constant rowbell.object_types := rowbell.object_type_named(type);
  options constant jsonb :=
    jsonb_strip_nulls(jsonb_build_object('numbers', target.settings -> 'numbers', 'utc', stored.settings -> 'utc'));
  joined  constant record := rowbell.joined_members(stored.settings, 1, options);
  extras  jsonb := rowbell.context_members(target);
  address constant jsonb := jsonb_build_object(
    'key', '{"type": "string", "examples": ["rowbell-test"]}'::jsonb,
    'op', jsonb_build_object('type', 'string', 'enum', rowbell.object_event_ops(stored)),
    'version', rowbell.version_schema());
  columns jsonb;
  whole   jsonb;
begin
  columns := rowbell.field_schemas(stored, options) || rowbell.computed_schemas(stored, options - 'utc');
  whole := jsonb_build_object('object', rowbell.schema_object(columns || joined.schemas));
  if rowbell.object_has_changes(stored) then
    extras := extras || jsonb_build_object('changed', '{"type": "array", "items": {"type": "string"}}'::jsonb,
                                           'previous', (whole -> 'object') - 'required');
  end if;
  schema := rowbell.schema_union(
    rowbell.schema_object(address || whole, extras || '{"omitted": {"not": {}}}'),
    rowbell.schema_object(address || (whole #- '{object,required}')
                          || '{"omitted": {"type": "array", "items": {"type": "string"}}}', extras));

  example := rowbell.schema_example(
    rowbell.schema_object(address || jsonb_build_object('object', rowbell.schema_object(columns))));
  if example ->> 'op' = 'delete' and joined.examples <> '{}' and not stored.source ? 'track' then
    example := example || jsonb_build_object('omitted', array(select jsonb_object_keys(joined.examples)));
  else
    example := rowbell.object_sample(stored, jsonb_set(example, '{object}', example -> 'object' || joined.examples));
  end if;
end $$;
