-- Compares values with JSON Schemas, and makes some up, for the examples of object types. No event is checked by this.
-- All schemas are flat (schema_dialects.sql), and `whole` has their definitions.

-- Returns the part of a schema that says what its values are, past references and the null of a union. It keeps the
-- notes on the way, such as `description`.
create or replace function rowbell.schema_core(whole jsonb, schema jsonb) returns jsonb
language plpgsql stable strict set search_path = pg_catalog, pg_temp as $$
declare
  inner_part jsonb;
begin
  while schema ?| '{$ref,allOf,anyOf,oneOf}' and not schema ?| '{type,properties}' loop
    inner_part := coalesce(
      whole #> rowbell.schema_reference_path(schema ->> '$ref'), schema #> '{allOf,0}',
      jsonb_path_query_first(coalesce(schema -> 'anyOf', schema -> 'oneOf'), '$[*] ? (!(@.type == "null"))'));
    schema := case jsonb_typeof(inner_part) when 'object' then inner_part else '{}' end
              || (schema - '{$ref,allOf,anyOf,oneOf}'::text[]);
  end loop;
  return case jsonb_typeof(schema) when 'object' then schema else '{}' end;
end $$;

-- Returns the JSON types that a schema names, without null, and with `number` for `integer`.
create or replace function rowbell.schema_sorts(whole jsonb, schema jsonb) returns text[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  alone constant jsonb := rowbell.schema_with_definitions(jsonb_build_object('allOf', array[schema]), whole);
begin
  return array(
    select distinct replace(s.sort, 'integer', 'number')
      from rowbell.schema_applied(alone, '{}') as path cross join lateral (select alone #> path) as p (part)
     cross join lateral (select jsonb_path_query(p.part, '$.type[*]') #>> '{}'
                         union all select jsonb_typeof(p.part -> 'const')
                         union all select jsonb_typeof(jsonb_array_elements(p.part -> 'enum'))) as s (sort)
     where s.sort <> 'null' order by 1);
end $$;

-- Returns a made-up text of a format, or NULL if the format is unknown.
create or replace function rowbell.format_example(format text) returns jsonb
language sql immutable
return '{"date-time": "2000-01-01T12:00:00Z", "date": "2000-01-01", "time": "12:00:00Z", "duration": "PT1H",
         "uuid": "00000000-0000-0000-0000-000000000000", "email": "someone@example.com", "hostname": "example.com",
         "uri": "https://example.com/", "ipv4": "192.0.2.1", "ipv6": "2001:db8::1"}'::jsonb -> format;

-- Returns why a value does not fit the keywords that are about itself, and not about its members, or NULL.
-- is_wary: a keyword that is not understood counts as a misfit, unless the schema itself names the value.
create or replace function rowbell.schema_own_misfit(schema jsonb, value jsonb, is_wary boolean) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  sort   constant text := jsonb_typeof(value);
  size   constant numeric := case sort when 'number' then value::numeric when 'string' then length(value #>> '{}')
                                       when 'array' then jsonb_array_length(value) end;
  bounds constant text[] := case sort when 'number' then '{minimum,maximum,exclusiveMinimum,exclusiveMaximum}'::text[]
                                      when 'string' then '{minLength,maxLength}' else '{minItems,maxItems}' end;
begin
  if not (schema -> 'type' ? sort or schema -> 'type' ? 'integer' and sort = 'number' and size = trunc(size)) then
    return format('must be a JSON %s', coalesce(schema #>> '{type,0}', schema ->> 'type'));
  elsif schema -> 'const' <> value or not schema -> 'enum' @> jsonb_build_array(value) then
    return 'must be ' || left(coalesce(schema ->> 'const', 'one of ' || (schema ->> 'enum')), 200);
  elsif size < (schema -> bounds[1])::numeric or size > (schema -> bounds[2])::numeric
        or size <= (schema -> bounds[3])::numeric or size >= (schema -> bounds[4])::numeric then
    return 'is outside the limits of its schema';
  elsif is_wary and not schema ?| '{const,enum}' and (schema #> '{examples,0}' = value) is not true
        and (schema ?| '{not,if}' or case sort
               when 'string' then schema ? 'pattern' or schema ? 'format'
                                  and value is distinct from rowbell.format_example(schema ->> 'format')
               when 'number' then size % nullif((schema -> 'multipleOf')::numeric, 0) <> 0
               when 'array' then schema ?| '{contains,unevaluatedItems}' or size > 1 and schema ? 'uniqueItems'
               when 'object' then schema ?| '{patternProperties,propertyNames,minProperties,maxProperties,dependencies,
                                              dependentRequired,dependentSchemas,unevaluatedProperties}' end) then
    return 'may not fit its schema';
  end if;
  return null;
end $$;

-- Returns the first place at which a value does not fit a schema, with the reason, or NULL. `at` is the value's name.
-- manner: plain; wary, as in schema_own_misfit; or closed, in which an object has only the members that are listed.
create or replace function rowbell.schema_misfit(whole jsonb, schema jsonb, value jsonb, at text, manner text)
returns text
language plpgsql stable strict set search_path = pg_catalog, pg_temp as $$
declare
  misfit  text;
  misfits text[];
  name    text;
  part    jsonb;
begin
  if schema in ('{}', 'true', 'false') then
    return case when schema = 'false' then at || ' is unknown' end;
  end if;
  misfit := at || ' ' || rowbell.schema_own_misfit(schema, value, manner = 'wary');
  if misfit is null and jsonb_typeof(value) = 'object' then
    for name, part in select * from jsonb_each(value) loop
      misfit := coalesce(misfit, rowbell.schema_misfit(whole, coalesce(
        schema -> 'properties' -> name, case when not schema ? 'patternProperties' then coalesce(
          schema -> 'additionalProperties', to_jsonb(manner <> 'closed' or not schema ? 'properties')) end),
        part, at || '.' || left(name, 63), manner));
    end loop;
    misfit := coalesce(misfit, (select format('%s lacks %s', at, min(r)) from unnest(rowbell.call_texts(
                                  schema, 'required')) as r where not value ? r having count(*) > 0));
  elsif jsonb_typeof(value) = 'array' then
    for place in 0 .. jsonb_array_length(value) - 1 loop
      misfit := coalesce(misfit, rowbell.schema_misfit(
        whole, coalesce(schema -> 'prefixItems' -> place, schema -> 'items'), value -> place,
        format('%s[%s]', at, place), manner));
    end loop;
  end if;
  if misfit is null and schema ? '$ref' then
    part := whole #> rowbell.schema_reference_path(schema ->> '$ref');
    misfit := rowbell.schema_misfit(whole, part, value, at, manner);
  end if;
  foreach name in array '{allOf,anyOf,oneOf}'::text[] loop
    continue when misfit is not null or not schema ? name;
    misfits := array(select rowbell.schema_misfit(whole, c.choice, value, at, manner)
                       from jsonb_array_elements(schema -> name) as c (choice));
    if name = 'allOf' or array_position(misfits, null) is null then
      misfit := (array_remove(misfits, null))[1];
    elsif name = 'oneOf' and manner = 'wary' and cardinality(array_positions(misfits, null)) > 1 then
      misfit := at || ' fits several choices';
    end if;
  end loop;
  return misfit;
end $$;

-- Returns a value that is likely to fit a schema, with all its members and one element in each array, or NULL if the
-- schema says too little. `above` has the schemas around it, because one can contain itself.
create or replace function rowbell.schema_guess(whole jsonb, schema jsonb, above jsonb[] default '{}') returns jsonb
language plpgsql stable strict set search_path = pg_catalog, pg_temp as $$
declare
  core  constant jsonb := rowbell.schema_core(whole, schema);
  named constant jsonb := coalesce(core #> '{examples,0}', core -> 'const', core #> '{enum,0}');
  sort  constant text := coalesce(jsonb_path_query_first(core, '$.type[*] ? (@ != "null")') #>> '{}',
                                  case when core ? 'properties' then 'object' end);
  first constant jsonb := coalesce(core -> 'prefixItems', '[]');
begin
  if named is not null or core = any (above) then
    return named;
  elsif sort = 'object' then
    return (select coalesce(jsonb_object_agg(m.key, guess)
                              filter (where guess is not null or core -> 'required' ? m.key), '{}')
              from jsonb_each(core -> 'properties') m, rowbell.schema_guess(whole, m.value, above || core) as guess);
  elsif sort = 'array' then
    return to_jsonb(array(
      select guess from jsonb_array_elements(case when first <> '[]' then first
                                                  else jsonb_build_array(core -> 'items') end) as item,
                        rowbell.schema_guess(whole, item, above || core) as guess
       where guess is not null or first <> '[]'));
  end if;
  return case when sort = 'boolean' then 'false'
              when sort = 'string' then coalesce(rowbell.format_example(core ->> 'format'), to_jsonb(
                rpad('example', least(greatest(7, (core -> 'minLength')::numeric),
                                      (core -> 'maxLength')::numeric, 1000)::int, 'x')))
              when sort in ('integer', 'number') then to_jsonb(
                least(greatest(0, (core -> 'minimum')::numeric, (core -> 'exclusiveMinimum')::numeric + 1),
                      (core -> 'maximum')::numeric, (core -> 'exclusiveMaximum')::numeric - 1)) end;
end $$;

-- Returns the schema of the same values after rowbell.numbers_as_strings.
create or replace function rowbell.schema_numbers_as_strings(schema jsonb) returns jsonb
language plpgsql stable strict set search_path = pg_catalog, pg_temp as $$
declare
  place text[];
  part  jsonb;
begin
  for place in select p.path from rowbell.schema_parts(schema) p
                where jsonb_typeof(p.part) = 'object' order by cardinality(p.path) desc loop
    part := schema #> place;
    if part -> 'type' ?| '{integer,number}' then
      part := part - '{format,minimum,maximum,exclusiveMinimum,exclusiveMaximum,multipleOf}'::text[]
              || jsonb_build_object('type', case when part -> 'type' @> '[]'
                   then (part -> 'type') - '{integer,number,string}'::text[] || '"string"' else '"string"' end);
    end if;
    if part ? 'oneOf' and not part ?| '{anyOf,discriminator}' then   -- a number and a text are now alike
      part := part - 'oneOf' || jsonb_build_object('anyOf', part -> 'oneOf');
    end if;
    schema := rowbell.schema_put(schema, place, part || (
      select coalesce(jsonb_object_agg(keyword, rowbell.numbers_as_strings(part -> keyword)), '{}')
        from unnest('{const,enum,default,examples}'::text[]) as keyword where part ? keyword));
  end loop;
  return schema;
end $$;
