-- The schemas of row values. They describe what capture/capture_values.sql stores, after the options `shapes` and
-- `numbers` (values/value_delivery.sql). Only the catalog is read. `settings` are those of a subscription.

-- Returns the schema of an integer, a float or a numeric. `modifier` has a numeric's precision and scale.
create or replace function rowbell.number_schema(type regtype, modifier int, settings jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  digits constant int[] := regexp_match(format_type(type, modifier), '([0-9]+),(-?[0-9]+)')::int[];
  bound  constant numeric := ('1e' || digits[1] - digits[2])::numeric;
  finite constant jsonb := case
    when settings ->> 'numbers' = 'strings'
      then '{"type": "string", "pattern": "^-?[0-9]+([.][0-9]+)?$", "examples": ["0"]}'
    when type = 'int2'::regtype then '{"type": "integer", "minimum": -32768, "maximum": 32767}'
    when type = 'int4'::regtype then '{"type": "integer", "minimum": -2147483648, "maximum": 2147483647}'
    when type = 'int8'::regtype then '{"type": "integer", "format": "int64"}'
    when bound <= 1e15 then jsonb_build_object('type', 'number', 'minimum', -bound, 'maximum', bound)
    else '{"type": "number"}' end;
begin
  return case when type = any ('{int2,int4,int8}'::regtype[]) then finite
              when bound is not null then rowbell.schema_union(finite, rowbell.schema_constant('NaN'))
              else rowbell.schema_union(finite, '{"type": "string", "enum": ["NaN", "Infinity", "-Infinity"]}') end;
end $$;

-- Returns the schema of a value that is sent as its text. Dates have no `format`, which would forbid infinity and BC.
create or replace function rowbell.text_schema(type pg_type, settings jsonb) returns jsonb
language sql stable
return jsonb_strip_nulls(jsonb_build_object(
  'type', 'string',
  'format', case when (type).oid = 'uuid'::regtype then 'uuid' end,
  'enum', rowbell.type_labels((type).oid),
  'examples', case when (type).typnamespace <> 'pg_catalog'::regnamespace then null
                   when (type).typname = 'interval' and settings ->> 'shapes' = 'postgres' then '["01:00:00"]'
                   when (type).typname = 'timestamp' and settings ? 'utc' then '["2000-01-01T12:00:00+00:00"]'
                   else '{"uuid": ["00000000-0000-0000-0000-000000000000"], "date": ["2000-01-01"],
                          "time": ["12:00:00"], "timetz": ["12:00:00+00"], "timestamp": ["2000-01-01T12:00:00"],
                          "timestamptz": ["2000-01-01T12:00:00+00:00"], "interval": ["PT1H"], "money": ["$0.00"],
                          "inet": ["192.0.2.1"], "cidr": ["192.0.2.0/24"]}'::jsonb -> (type).typname::text end));

-- Returns the schema of a type's values, without null. PostgreSQL lets any array have nulls and further dimensions.
create or replace function rowbell.value_schema(type oid, modifier int, settings jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  about     constant pg_type := (select t from pg_type t where t.oid = type);
  element   constant oid := rowbell.type_element(type);
  is_shaped constant boolean := (settings ->> 'shapes' = 'postgres') is true;
  is_parsed constant boolean := is_shaped or rowbell.type_base(coalesce(element, type)) < 16384;
  item      jsonb;
begin
  if about.typtype = 'd' then
    return rowbell.value_schema(about.typbasetype, about.typtypmod, settings);
  elsif type = any ('{json,jsonb}'::regtype[]) then
    return '{}'::jsonb;
  elsif type = 'bool'::regtype then
    return '{"type": "boolean"}'::jsonb;
  elsif type = any ('{int2,int4,int8,float4,float8,numeric}'::regtype[]) then
    return rowbell.number_schema(type, modifier, settings);
  elsif element is not null then
    item := rowbell.schema_nullable(case when is_parsed or rowbell.type_element(element) is null
                                         then rowbell.value_schema(element, modifier, settings)
                                         else '{"type": "string"}' end);
    return rowbell.schema_union(
      jsonb_build_object('type', 'array', 'items',
                         case when is_parsed then rowbell.schema_union(item, '{"type": "array"}') else item end),
      case when not is_parsed or about.typdelim <> ',' then '{"type": "string", "pattern": "[}]$"}'::jsonb end);
  elsif is_shaped and about.typtype = 'b' and about.typname = 'hstore' then
    return '{"type": "object", "additionalProperties": {"type": ["string", "null"]}}'::jsonb;
  end if;
  return coalesce(
    (select rowbell.schema_object(jsonb_object_agg(
              a.attname, rowbell.schema_nullable(rowbell.value_schema(a.atttypid, a.atttypmod, settings))))
       from pg_attribute a where is_parsed and a.attrelid = about.typrelid and a.attnum > 0 and not a.attisdropped
     having count(*) > 0),
    rowbell.text_schema(about, settings));
end $$;

-- Returns the schema of a column's values, with null if the column can have it. Since PostgreSQL 18, a NOT NULL may be
-- one that older rows do not meet.
create or replace function rowbell.column_schema(relation oid, number smallint, schema jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return (
    select case when t.typnotnull or a.attnotnull and not exists (
                       select from pg_constraint c
                        where c.conrelid = relation and c.contype = 'n' and c.conkey[1] = number and not c.convalidated)
                then schema else rowbell.schema_nullable(schema) end
      from pg_attribute a join pg_type t on t.oid = a.atttypid where a.attrelid = relation and a.attnum = number);
end $$;

-- Returns the schema of each value that a subscription gets from a table, by its name.
create or replace function rowbell.column_schemas(target rowbell.subscriptions, publication rowbell.published)
returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return (
    select coalesce(jsonb_object_agg(name, rowbell.column_schema(a.attrelid, a.attnum, schema)), '{}')
      from unnest(rowbell.included_names(publication)) as name
     cross join rowbell.included_column(publication, name) as source
      join pg_attribute a on a.attrelid = publication.relation and a.attname = source
     cross join rowbell.value_schema(a.atttypid, a.atttypmod, target.settings) as schema
     where target.id is null or target.settings -> 'include' ? name);
end $$;
