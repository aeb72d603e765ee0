-- The example of an object type. Each member has the value of the declared example if that suits the type, and else a
-- made-up one. No row is read, and no expression is run.
--
-- `own` is from object_own_schema, and `schema` from object_schema.

-- Returns the name of the root's column that a member shows as it is, also as in `compute: {state: new.status}`.
create or replace function rowbell.member_column_name(declared rowbell.object_types, member text) returns text
language sql stable
return case when (declared).source -> 'compute' ? member then (
              select m #>> '{columns,0}' from jsonb_array_elements((declared).settings #> '{computed,members}') as m
               where m ->> 'name' = member and m ->> 'text' ~* '^[[:space:]]*new[.]("[^"]+"|[[:alnum:]_]+)$')
            when (declared).settings -> 'fields' ? member then member end;

-- Returns that column, or NULL.
create or replace function rowbell.member_column(declared rowbell.object_types, member text) returns pg_attribute
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  field constant text := rowbell.member_column_name(declared, member);
begin
  return (select a from rowbell.published_named(declared.source ->> 'from') p
            join pg_attribute a on a.attrelid = p.relation and a.attname = rowbell.included_column(p, field)
           where field is not null);
end $$;

-- Returns what `becomes` asks of a member, with the values as events have them, or NULLs. That of a tracked type names
-- members, and that of another type columns.
create or replace function rowbell.member_test(
  declared rowbell.object_types, member text, out is_negated boolean, out choices jsonb)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  select t.is_negated, case when declared.source ->> 'timestamps' = 'utc' and exists (
                                   select from rowbell.column_types(rowbell.member_column(declared, member)) c
                                    where c.type = 'timestamp'::regtype)
                            then rowbell.object_in_utc(t.choices, 'true') else t.choices end
    into is_negated, choices
    from rowbell.becomes_tests(declared.source -> 'becomes') t
   where t.name = case when declared.source ? 'track' and declared.source -> 'compute' ? t.name then member
                       else coalesce(rowbell.member_column_name(declared, member),
                                     case when declared.source ? 'track' then member end) end;
end $$;

-- True if the SQL type of a computed member does not tell what its values look like: it is JSON, or a text that may be
-- a time or come from JSON. Nor does it if the value follows from a column that `becomes` fixes.
create or replace function rowbell.computed_is_unknown(declared rowbell.object_types, member text, own jsonb)
returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  parsed  constant jsonb := (select m from jsonb_array_elements(declared.settings #> '{computed,members}') as m
                              where m ->> 'name' = member);
  columns constant text[] := rowbell.call_texts(parsed, 'columns');
  opaque  constant text := '^(date|time|timestamp|timestamptz|timetz|interval|jsonb?)( .*|[[][]])?$';
begin
  return own = '{}' or (declared.source -> 'becomes' ?| columns) is true
      or rowbell.schema_example(own) = '"example"' and (
           parsed -> 'calls' <> '[]'
           or parsed ->> 'text' ~* '[[:<:]](to_char|to_timestamp|make_date|make_timestamp|now|current_(date|time))'
           or exists (select from jsonb_path_query(parsed, '$.tables[*].types.*') as type where type #>> '{}' ~ opaque)
           or exists (select from unnest(rowbell.call_texts(declared.settings -> 'computed', 'columns'),
                                         rowbell.call_texts(declared.settings -> 'computed', 'types')) as c (name, type)
                       where c.name = any (columns) and c.type ~ opaque));
end $$;

-- Returns a made-up value for each member, whatever `becomes` says. It is a JSON null where the catalog does not tell.
create or replace function rowbell.object_made_up(declared rowbell.object_types, own jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  options constant jsonb := jsonb_strip_nulls(jsonb_build_object('utc', declared.settings -> 'utc'));
  made_up jsonb := (rowbell.joined_members(declared.settings, 1, options)).examples;
  shown   pg_attribute;
  member  record;
begin
  for member in select m.*, btrim(declared.source -> 'compute' ->> m.key) as expression
                  from jsonb_each(own -> 'properties') m where not made_up ? m.key loop
    shown := rowbell.member_column(declared, member.key);
    made_up := made_up || jsonb_build_object(member.key, case
      when member.expression ~ '^(true|false|0|[1-9][0-9]*)$' then member.expression::jsonb
      when member.expression ~ '^''[^'']*''$' then to_jsonb(btrim(member.expression, ''''))
      when shown.attname is not null then coalesce(
        to_jsonb((rowbell.type_labels(rowbell.type_base(shown.atttypid)))[1]),
        rowbell.column_example(shown, member.value))
      when not rowbell.computed_is_unknown(declared, member.key, member.value)
        then rowbell.schema_example(member.value) end);
  end loop;
  return made_up;
end $$;

-- Returns why a column cannot have a value that its schema allows, or NULL. A time may be written in any form.
create or replace function rowbell.column_misfit(attribute pg_attribute, value jsonb) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if attribute.attname is null or value = 'null'
     or rowbell.type_json_kind(rowbell.type_base(attribute.atttypid)) is null
     or rowbell.column_spelling(attribute, value #>> '{}') is not null
        and (nullif(rowbell.column_choices(attribute), '[]') @> value) is not false then
    return null;
  end if;
  return format('is never %s: ', left(value::text, 100)) || rowbell.column_value_problem(attribute, value);
end $$;

-- Returns the first value that a member can have, and that is among `choices`, or with is_negated is not. Returns NULL
-- if it finds none. It tries the choices, what the declared schema suggests, `made_up`, and then values like that.
create or replace function rowbell.member_example(
  declared rowbell.object_types, own jsonb, schema jsonb, member text, made_up jsonb, is_negated boolean, choices jsonb)
returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  part  constant jsonb := schema -> 'properties' -> member;
  shown constant pg_attribute := rowbell.member_column(declared, member);
  guess constant jsonb := case when part <> own -> 'properties' -> member then rowbell.schema_guess(schema, part) end;
  alike constant jsonb := case jsonb_typeof(made_up)
    when 'boolean' then '[true]' when 'array' then '[[]]'
    when 'number' then to_jsonb(array(select generate_series(1, jsonb_array_length(choices) + 1)))
    when 'string' then jsonb_build_array(
      case when made_up = '"example"' then 'other' else regexp_replace(made_up #>> '{}', '^2000-', '1999-') end) end;
  value jsonb;
begin
  foreach value in array array_remove(
      array(select c from jsonb_array_elements(choices) as c where not is_negated)
      || array[nullif(guess, '"example"'), made_up]
      || array(select jsonb_array_elements(list) from unnest(array[
           rowbell.schema_core(schema, part) -> 'enum', rowbell.column_choices(shown),
           to_jsonb(rowbell.type_labels(rowbell.type_base(shown.atttypid))), alike]) as list)
      || array['null'::jsonb, guess], null) loop
    if choices @> jsonb_build_array(value) <> is_negated
       and rowbell.schema_misfit(schema, part, value, '', case when is_negated then 'wary' else 'plain' end) is null
       and (value = made_up or rowbell.column_misfit(shown, value) is null) then
      return value;
    end if;
  end loop;
  return null;
end $$;

-- Returns why a type's events never have this value of a declared example, or NULL.
create or replace function rowbell.member_misfit(
  declared rowbell.object_types, own jsonb, schema jsonb, member text, value jsonb)
returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  at   constant text := 'example.' || left(member, 63);
  test constant record := rowbell.member_test(declared, member);
begin
  return coalesce(
    rowbell.schema_misfit(own, coalesce(own -> 'properties' -> member, 'false'), value, at, 'closed'),
    at || ' ' || rowbell.column_misfit(rowbell.member_column(declared, member), value),
    rowbell.schema_misfit(schema, nullif(schema -> 'properties' -> member, own -> 'properties' -> member), value, at,
                          'plain'),
    case when test.choices @> jsonb_build_array(value) = test.is_negated then at || ' does not meet becomes' end);
end $$;

-- Returns `changed` and `previous` for an object of a tracked type. One member has had another value: one that did not
-- meet `becomes`, or else one whose change the condition looks for.
create or replace function rowbell.example_change(
  declared rowbell.object_types, own jsonb, schema jsonb, object jsonb, made_up jsonb)
returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  member record;
  former jsonb;
begin
  for member in
      select m.key, coalesce(not t.is_negated, true) as is_negated,
             coalesce(t.choices, jsonb_build_array(m.value)) as choices
        from jsonb_each(object) m cross join rowbell.member_test(declared, m.key) t
       order by (declared.source -> 'becomes' ? m.key) is not true,
                m.key not in (select rowbell.condition_follows((declared.source ->> 'condition')::jsonpath)),
                m.key is distinct from declared.settings #>> '{fields,0}', m.key loop
    former := rowbell.member_example(declared, own, schema, member.key, made_up -> member.key, member.is_negated,
                                     member.choices);
    if former is not null then
      return jsonb_build_object('changed', array[member.key], 'previous', jsonb_build_object(member.key, former));
    end if;
  end loop;
  return rowbell.object_sample(declared, jsonb_build_object('op', 'update', 'object', object));
end $$;

-- Returns the example of a type's data.
--   data     NULL if no value was found that the declared schema allows
--   problems   of the declared example. Those of an example that comes by `of` are no problems of this type.
--   lacking  the members that the declared example should add
create or replace function rowbell.object_example(
  declared rowbell.object_types, own jsonb, schema jsonb, out data jsonb, out problems text[], out lacking text[])
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  given   constant jsonb := rowbell.object_schema_options(declared) -> 'example';
  is_own  constant boolean := rowbell.type_schema_options((rowbell.object_head(declared)).name) ? 'example';
  made_up constant jsonb := rowbell.object_made_up(declared, own);
  op      constant text := case
    when rowbell.object_takes(declared, 'update')
         and exists (select from rowbell.condition_follows((declared.source ->> 'condition')::jsonpath)) then 'update'
    else (rowbell.object_event_ops(declared))[1] end;
  omitted constant text[] :=
    case when op = 'delete' and not declared.source ? 'track' then rowbell.delete_omits(declared) else '{}' end;
  object  jsonb := '{}'::jsonb;
  member  text;
  value   jsonb;
  misfit  text;
  test    record;
begin
  for member, value in select * from jsonb_each(given) loop
    misfit := rowbell.member_misfit(declared, own, schema, member, value);
    object := case when misfit is null then object || jsonb_build_object(member, value) else object end;
    problems := case when is_own and misfit is not null then problems || misfit else problems end;
  end loop;
  for member, value in select * from jsonb_each(made_up - omitted) m where not object ? m.key order by m.key loop
    test := rowbell.member_test(declared, member);
    if test.choices is not null or schema -> 'properties' -> member <> own -> 'properties' -> member then
      value := coalesce(
        rowbell.member_example(declared, own, schema, member, value, coalesce(test.is_negated, true),
                               coalesce(test.choices, '[]')),
        -- All that is known is that `becomes` excludes null, or that a migration has made it impossible.
        case when schema -> 'properties' -> member = own -> 'properties' -> member
             then rowbell.schema_example(own -> 'properties' -> member) end);
    end if;
    if value is null or not coalesce(given, '{}') ? member and (is_own or test.is_negated is not false and (
         value @? 'strict $.** ? (@ == null)' or made_up -> member = 'null' and value in ('"example"', '{}'))) then
      lacking := lacking || member;
    end if;
    object := object || case when value is not null then jsonb_build_object(member, value) else '{}' end;
  end loop;
  if object ?& array(select jsonb_object_keys(made_up - omitted)) then
    data := jsonb_build_object('key', 'rowbell-test', 'op', op)
            || rowbell.object_document(omitted, object - omitted, rowbell.row_version(0, 0, 0))
            || case when op = 'update' and declared.source ? 'track'
                    then rowbell.example_change(declared, own, schema, object, made_up) else '{}' end;
  end if;
end $$;

-- Returns what a type's schema and example say that is not true of it, or NULL.
create or replace function rowbell.object_contradictions(declared rowbell.object_types) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  most   constant int := 5;
  given  constant jsonb := rowbell.type_schema_options((rowbell.object_head(declared)).name);
  own    jsonb;
  merged record;
  problems text[];
begin
  if given = '{}' then
    return null;
  end if;
  own := rowbell.object_own_schema(declared, null);
  merged := rowbell.object_schema(declared, own);
  problems := case when given ? 'schema' then merged.problems end
            || (rowbell.object_example(declared, own, merged.schema)).problems;
  return array_to_string(problems[:most], '; ')
         || coalesce('; and ' || nullif(greatest(cardinality(problems) - most, 0), 0) || ' more', '');
end $$;

-- Warns of that. It is no error, because a migration that makes an example outdated must not stop a deploy.
create or replace function rowbell.object_contradictions_warn(declared rowbell.object_types) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  found_wrong constant text := rowbell.object_contradictions(declared);
begin
  if found_wrong is not null then
    raise warning 'rowbell: type %: %. Catalogs and test events leave that out: correct it by the fields %',
      (rowbell.object_head(declared)).name, found_wrong,
      left(array_to_string(rowbell.object_all_members(declared), ', '), 300);
  end if;
end $$;

-- Warns of that too, and asks for the values that Rowbell cannot make up. It is called when a type is set.
create or replace function rowbell.object_example_warn(declared rowbell.object_types) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  name    constant text := (rowbell.object_head(declared)).name;
  given   constant jsonb := rowbell.type_schema_options(name);
  own     constant jsonb := rowbell.object_own_schema(declared, null);
  example constant record := rowbell.object_example(declared, own, (rowbell.object_schema(declared, own)).schema);
begin
  perform rowbell.object_contradictions_warn(declared);
  -- A rehearsal makes no function, so it may not know the types of computed members.
  if example.lacking is null or declared.settings ? 'computed' and rowbell.compute_function(declared) is null
     or declared.source ? 'of' and given = '{}' and example.data is not null then
    return;
  end if;
  raise warning 'rowbell: type %: %', name, format(case
    when example.data is null then 'it has no test events, because Rowbell finds no values that suit both its schema '
                                   'and its source. Give it an `example` with %s'
    when given ? 'example' then 'its `example` lacks %s, so test events have null or a made-up value there'
    else 'Rowbell cannot make up a true value of %s, so test events have null or an empty value there. '
         'Give the type an `example`' end, array_to_string(example.lacking, ', '));
end $$;
