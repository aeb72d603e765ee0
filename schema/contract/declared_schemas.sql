-- The schema and the example of a declared type. One document holds the types of many roles, so a schema is checked
-- for the usual problems, and cannot make the document's readers fetch a URL.

-- Returns what is wrong with the value of one keyword, or NULL.
create or replace function rowbell.schema_keyword_problem(keyword text, value jsonb) returns text
language sql stable
return (select case
          when keyword = 'type' and (value = '[]'
                 or not '["object", "array", "string", "number", "integer", "boolean", "null"]' @> value)
            then 'must be object, array, string, number, integer, boolean or "null", or a list of these'
          when keyword in ('exclusiveMinimum', 'exclusiveMaximum') and jsonb_typeof(value) = 'boolean' then null
          when jsonb_typeof(value) <> expected then 'must be a JSON ' || expected
          when value = '[]' and keyword in ('allOf', 'anyOf', 'oneOf', 'enum') then 'must not be empty'
          when keyword = 'required' and value @? 'strict $[*] ? (@.type() != "string")' then 'must list names'
          when keyword in ('$id', '$anchor', '$dynamicAnchor', '$dynamicRef')
            then 'is not supported here: use a $ref such as #/$defs/name' end
          from rowbell.schema_keyword_form(keyword) as form,
               coalesce(case form when 'map' then 'object' when 'list' then 'array' end, nullif(form, 'schema'))
                 as expected);

-- Returns the first problem in a schema, with its place, or NULL.
create or replace function rowbell.schema_problem(schema jsonb) returns text
language plpgsql stable strict set search_path = pg_catalog, pg_temp as $$
begin
  return (
    with parts as (select array_to_string('{schema}' || p.path, '.') as place, p.path, p.part
                     from rowbell.schema_parts(schema - '$id') p),
    links as (select p.place, p.path, rowbell.schema_reference_path(p.part ->> '$ref') as target
                from parts p where p.part ? '$ref')
    select coalesce(
      (select min(p.place || '.' || k.key || ' ' || rowbell.schema_keyword_problem(k.key, k.value))
         from parts p, jsonb_each(case jsonb_typeof(p.part) when 'object' then p.part end) k),
      (select min(p.place) || ' must be a schema, such as {"type": "string"}'
         from parts p where jsonb_typeof(p.part) not in ('object', 'boolean')),
      (select min(l.place) || '.$ref must name a part of this schema, such as #/$defs/name'
         from links l where not exists (select from parts p where p.path = l.target)),
      (select min(l.place) || '.$ref leads back to itself'
         from links l where l.path in (select rowbell.schema_applied(schema, l.target)))));
end $$;

-- Raises an error unless a type may have this schema and example. Either may be NULL.
create or replace function rowbell.type_schema_check(schema jsonb, example jsonb) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  most_bytes constant int := 65536;
begin
  perform rowbell.refuse('rowbell.set_type_schema', 'the ' || given.name || case
            when jsonb_typeof(given.value) <> 'object' then ' must be a JSON object'
            when given.value @? 'strict $.**{25}' then ' has more than 24 levels'
            when given.value @? '$.**."$ref" ? (!(@ starts with "#"))' then ' has a $ref to another document'
            when rowbell.json_digits(given.value, most_bytes) > most_bytes then ' has numbers that are too long'
            when octet_length(given.value::text) > most_bytes then format(' has more than %s bytes', most_bytes) end)
     from (values ('schema', schema), ('example', example)) as given (name, value);
  perform rowbell.refuse('rowbell.set_type_schema', rowbell.schema_problem(schema));
end $$;

-- Returns the keys `schema` and `example` of a type's entry in a document, as far as it has them.
create or replace function rowbell.type_schema_options(type_name text) returns jsonb
language sql stable
return (select coalesce(jsonb_object_agg(o.key, o.value), '{}')
          from rowbell.type_schemas s, lateral (values ('schema', s.schema), ('example', s.example)) as o (key, value)
         where s.type = type_name and o.value is not null);

-- INTERNAL for everybody. It checks its caller's rights itself.
-- Does the work of rowbell.set_type_schema. NULL keeps what the type has, and a JSON null removes it. So a call with
-- two NULLs, which follows each new source, only compares them with the type. checks_body: false if
-- the caller sets another body next.
create or replace function rowbell.set_type_schema_as(
  type_name text, new_schema jsonb, new_example jsonb, checks_body boolean default true,
  ticket text default rowbell.caller_ticket())
returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  caller   constant name := rowbell.caller_of(ticket);
  declared constant rowbell.event_types := (select t from rowbell.event_types t where t.type = type_name);
  stored   constant jsonb := rowbell.type_schema_options(type_name);
  is_new   constant boolean := coalesce(new_schema, new_example) is not null;
begin
  perform rowbell.caller_granted(caller, 'rowbell.set_type_schema')
    where is_new or not has_function_privilege(caller, 'rowbell.set_type_source'::regproc::oid, 'execute');
  new_schema := nullif(coalesce(new_schema, stored -> 'schema'), 'null');
  new_example := nullif(coalesce(new_example, stored -> 'example'), 'null');
  perform rowbell.type_schema_check(new_schema, new_example);
  if declared.id is null or declared.published_id is not null or starts_with(type_name, 'rowbell.') then
    raise exception 'rowbell.set_type_schema: % is not a declared type', quote_nullable(type_name)
      using errcode = 'undefined_object',
            hint = 'Call rowbell.declare_type first. The schema of a row change comes from its table.';
  elsif (stored -> 'schema', stored -> 'example') is distinct from (new_schema, new_example) then
    if not rowbell.may_manage(caller, declared.owner) then
      raise exception 'rowbell.set_type_schema: % was declared by another role', quote_literal(type_name)
        using errcode = 'insufficient_privilege', hint = 'Only its owner or an operator may change it.';
    end if;
    insert into rowbell.type_schemas (type, schema, example) values (type_name, new_schema, new_example)
      on conflict (type) do update set schema = excluded.schema, example = excluded.example;
  end if;
  perform rowbell.type_body_check('rowbell.set_type_' || case when is_new then 'schema' else 'source' end, t.type)
     from rowbell.event_types t
    where checks_body and rowbell.may_manage(caller, declared.owner)
      and t.id = any (declared.id || array(select o.type_id from rowbell.object_types o
                                            where o.source ->> 'of' = type_name and not is_new));
  perform rowbell.object_example_warn(o) from rowbell.object_types o
    where o.type_id = declared.id and rowbell.may_manage(caller, declared.owner);
end $$;

-- PUBLIC for record, operator.
-- Sets the JSON Schema and the example of a declared type's data, or of an object type's object. NULL removes one.
-- Events are not checked by it.
create or replace function rowbell.set_type_schema(type text, schema jsonb, example jsonb default null) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.set_type_schema_as(type, coalesce(schema, 'null'), coalesce(example, 'null'));
end $$;
