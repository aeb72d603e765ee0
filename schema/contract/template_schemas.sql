-- The schema of the body that a template makes (values/body_templates.sql). All schemas here are flat, and `whole`
-- has their definitions.

-- Returns the union of these schemas, each choice once, with null last. One that allows nothing counts as null.
create or replace function rowbell.schema_choices(schemas jsonb[]) returns jsonb
language sql stable
return (select case when bool_or(c.choice = '{}') then '{}'
                    when count(*) = 1 then jsonb_agg(c.choice) -> 0
                    when count(*) > 1 then jsonb_build_object('anyOf', jsonb_agg(
                      c.choice order by c.choice = '{"type": "null"}', c.choice::text collate "C")) end
          from (select distinct case when choice = 'true' then '{}'
                                     when choice in ('false', '{"not": {}}') then '{"type": "null"}' else choice end
                  from unnest(schemas) as schema, jsonb_array_elements(
                         case when schema = jsonb_build_object('anyOf', schema -> 'anyOf') then schema -> 'anyOf'
                              else jsonb_build_array(schema) end) as choice
                 where schema is not null) as c (choice));

-- Returns the schema of one member or element of a value. It allows null if the value may lack that.
-- is_closed: an object has only the members that its schema lists.
create or replace function rowbell.schema_member(whole jsonb, schema jsonb, step text, is_closed boolean) returns jsonb
language plpgsql stable strict set search_path = pg_catalog, pg_temp as $$
declare
  nothing  constant jsonb := '{"type": "null"}'::jsonb;
  types    constant jsonb := coalesce(schema -> 'type', case when schema ? 'properties' then '"object"'::jsonb end);
  is_place constant boolean := step ~ '^-?[0-9]{1,9}$';
  member   jsonb;
begin
  member := case when types is null then '{}' else rowbell.schema_choices(array[
    case when types ? 'object' then coalesce(
      schema -> 'properties' -> step,
      case when is_closed and schema ? 'properties' then nothing
           when not schema ? 'patternProperties' then schema -> 'additionalProperties' end, '{}') end,
    case when types ? 'array' and is_place then coalesce(
      schema #> array['prefixItems', case when step !~ '^-' then step else 'none' end],
      case when not schema ? 'prefixItems' then schema -> 'items' end, '{}') end,
    case when (types = '"object"' and schema -> 'required' ? step) is not true then nothing end]) end;
  if member <> '{}' then
    return member;
  end if;
  -- The value fits each of these, so the first that says something will do.
  return coalesce((
    select m.member from (
      select rowbell.schema_member(whole, whole #> rowbell.schema_reference_path(schema ->> '$ref'), step, is_closed)
      union all
      select rowbell.schema_member(whole, part, step, is_closed) from jsonb_array_elements(schema -> 'allOf') as part
      union all
      select rowbell.schema_choices(array_agg(rowbell.schema_member(whole, choice, step, is_closed)))
        from jsonb_array_elements(coalesce(schema -> 'anyOf', schema -> 'oneOf')) as choice) as m (member)
     where m.member <> '{}' limit 1), '{}');
end $$;

-- Returns the schema of what a whole placeholder becomes, in an event whose data has the schema `data`.
create or replace function rowbell.placeholder_schema(
  whole jsonb, type text, is_row boolean, data jsonb, placeholder rowbell.template_part)
returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  schema jsonb := rowbell.schema_object(
    '{"id": {"type": "string", "format": "uuid"}, "timestamp": {"type": "string", "format": "date-time"},
      "subject": {"type": ["string", "null"]}, "scope": {"type": ["string", "null"]}, "source": {"type": "string"},
      "endpoint": {"type": "object", "properties": {"id": {"type": "string"}, "url": {"type": "string"}},
                   "required": ["id", "url"]},
      "test": {"type": "boolean"}}' || jsonb_build_object('type', rowbell.schema_constant(type), 'data', data));
  step   text;
begin
  foreach step in array rowbell.template_schema_path(placeholder.path) loop
    schema := rowbell.schema_member(whole, schema, step, is_row or type ^@ 'rowbell.');
  end loop;
  if placeholder.filter is null or schema = '{"type": "null"}' then
    return schema;
  end if;
  return (
    select case when bool_and((known -> 'type' ? 'null') is false) then filtered
                else rowbell.schema_nullable(filtered) end
      from jsonb_strip_nulls(jsonb_build_object(
             'type', rowbell.template_filter_type(placeholder.filter),
             'maxLength', rowbell.template_filter_length(placeholder.filter))) as filtered,
           jsonb_array_elements(coalesce(schema -> 'anyOf', jsonb_build_array(schema))) as choice,
           coalesce(whole #> rowbell.schema_reference_path(choice ->> '$ref'), choice) as known
     group by filtered);
end $$;

-- Returns the schema of a template's value. `numbered` and `blank` are that value with other text for its
-- placeholders, so they differ exactly where one is:
--
--   template   {"a": 1, "total": "{{data.total}}", "text": "Paid by {{data.buyer}}"}
--   numbered   {"a": 1, "total": 1,                "text": "Paid by 2"}
--   blank      {"a": 1, "total": null,             "text": "Paid by "}
create or replace function rowbell.template_value_schema(numbered jsonb, blank jsonb, placeholders jsonb[])
returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  case jsonb_typeof(numbered)
    when 'object' then
      return (select rowbell.schema_object(coalesce(jsonb_object_agg(
                       m.key, rowbell.template_value_schema(m.value, blank -> m.key, placeholders)), '{}'))
                from jsonb_each(numbered) m);
    when 'array' then
      return (select jsonb_build_object('type', 'array', 'minItems', count(*), 'maxItems', count(*))
                     || case when count(*) = 0 then '{}' else jsonb_build_object('prefixItems', jsonb_agg(
                          rowbell.template_value_schema(e.value, blank -> (e.place::int - 1), placeholders)
                          order by e.place)) end
                from jsonb_array_elements(numbered) with ordinality as e (value, place));
    when 'null' then
      return '{"type": "null"}'::jsonb;
    else
      return case when numbered = blank then jsonb_build_object('type', jsonb_typeof(blank), 'const', blank)
                  when blank = 'null' then placeholders[numbered::int] else '{"type": "string"}' end;
  end case;
end $$;

-- Returns the optional member that marks a made-up event.
create or replace function rowbell.test_members() returns jsonb
language sql immutable
return '{"test": {"type": "boolean", "const": true, "description": "The event is a sample. Do not act on it."}}'::jsonb;

-- Returns the schema of the body that a template makes of data of this schema, or NULL without a template.
create or replace function rowbell.template_schema(type text, is_row boolean, data jsonb, template text) returns jsonb
language plpgsql stable strict set search_path = pg_catalog, pg_temp as $$
declare
  parts    constant rowbell.template_part[] := rowbell.template_parts(template);
  -- An event is not sent if it omits a value that the template reads (template_omission).
  complete constant jsonb := case
    when is_row and not rowbell.template_tells_omitted(parts)
    then rowbell.schema_choices(array(select choice from jsonb_path_query(data, '$.anyOf[*]') as choice
                                       where not choice -> 'required' ? 'omitted')) end;
  body     jsonb;
begin
  select rowbell.template_value_schema(
           string_agg(concat(p.literal, case when p.path is not null then p.ordinality end), ''
                      order by p.ordinality)::jsonb,
           string_agg(concat(p.literal, case when p.is_whole then 'null' end), '' order by p.ordinality)::jsonb,
           array_agg(case when p.is_whole then rowbell.placeholder_schema(
                       data, type, is_row,
                       coalesce(case when p.path[2] in ('old', 'new') then complete end, data - '$defs'),
                       parts[p.ordinality]) end order by p.ordinality))
    into body from unnest(parts) with ordinality p;
  if body @? '$.**."$ref"' then
    body := rowbell.schema_with_definitions(body, data);
  end if;
  return case when exists (select from unnest(parts) p where p.path = '{test}') then body   -- as in test_marked
              else rowbell.schema_with_members(body, rowbell.test_members()) end;
end $$;
