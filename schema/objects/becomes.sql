-- The key `becomes` of a source, which is short for the condition "is so now, and was not before". It maps each column
-- to a value, a list of values, or {"not": either of these}.

-- Returns each column of a `becomes` with its values as a JSON array.
create or replace function rowbell.becomes_tests(becomes jsonb)
returns table (name text, is_negated boolean, choices jsonb)
language sql immutable
begin atomic
  select c.key, n.is_negated,
         jsonb_path_query_array(case when n.is_negated then c.value -> 'not' else c.value end, '$[*]')
    from jsonb_each(becomes) c
   cross join lateral (select c.value = jsonb_build_object('not', c.value -> 'not')) as n (is_negated);
end;

-- Returns what is wrong with the form of a source's `becomes`, or NULL. It looks at no table.
create or replace function rowbell.becomes_syntax_problem(source jsonb) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  most_bytes constant int := 2000;
  becomes    constant jsonb := source -> 'becomes';
begin
  if jsonb_typeof(becomes) <> 'object' or becomes = '{}' then
    return 'becomes must give a value for some columns, as in {"status": "paid"}';
  elsif octet_length(becomes::text) > most_bytes then
    return format('becomes has more than %s bytes', most_bytes);
  elsif source -> 'operations' <@ '["delete"]' then
    return 'becomes is never true for a delete: leave out becomes or operations';
  end if;
  return (select min(case
            when t.choices = '[]' or t.choices @? 'strict $[*].type() ? (@ == "array" || @ == "object")' then
              format('becomes: %I takes a value, a list of values, or {not: null}', t.name)
            when becomes ->> t.name ~* '^(is[ _-]?)?(not|non|!=?)[ _-]?null$' then
              format('becomes: write `%s: {not: null}`. If you mean the text %s, put it in a list',
                     t.name, becomes -> t.name) end)
            from rowbell.becomes_tests(becomes) t);
end $$;

-- Writes the jsonpath which is true if one side of a change, old or new, is as `becomes` says. Unlike a plain
-- comparison it is never unknown, as for "NaN" and a number, and it takes an array for one value.
create or replace function rowbell.becomes_side(becomes jsonb, side text) returns text
language sql stable
return (select string_agg(format('%s(%s)', case when t.is_negated then '!' end, (
                 select string_agg(format(case choice when 'null' then '$.%s.%s.type() == "null"'
                                                      else 'exists($.%s.%s ? (@ == %s))' end,
                                          side, to_jsonb(t.name), choice), ' || ')
                   from jsonb_array_elements(t.choices) as choice)), ' && ')
          from rowbell.becomes_tests(becomes) t);

-- Returns the whole condition of a checked source with `becomes`, or NULL for another source. {"status": "paid"} gives
--   $.op != "delete" && exists($.new.status ? (@ == "paid"))
--     && ($.op == "create" || !(exists($.old.status ? (@ == "paid"))))
create or replace function rowbell.becomes_condition(source jsonb) returns jsonpath
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  written text := regexp_replace(source ->> 'condition', '^strict ', '');
begin
  if not source ? 'becomes' then
    return null;
  elsif coalesce(jsonb_path_query_first('{}', written::jsonpath, silent => true), '{}') = '{}' then   -- a path alone
    written := written || ' == true';
  end if;
  return format('%s$.op != "delete" && %s && ($.op == "create" || !(%s))%s',
                substring(source ->> 'condition', '^strict '), rowbell.becomes_side(source -> 'becomes', 'new'),
                rowbell.becomes_side(source -> 'becomes', 'old'), ' && (' || written || ')')::jsonpath;
end $$;

-- Returns the type of a column, and each type below it if it is a domain, with its modifier and its NOT NULL.
create or replace function rowbell.column_types(attribute pg_attribute)
returns table (type oid, modifier int, is_not_null boolean)
language sql stable
begin atomic
  with recursive below (type, modifier, is_not_null) as (
    select (attribute).atttypid, (attribute).atttypmod, (attribute).attnotnull
    union all
    select t.typbasetype, t.typtypmod, t.typnotnull from below b join pg_type t on t.oid = b.type and t.typtype = 'd')
  select * from below;
end;

-- Returns each CHECK of a column or its domains that is a list of texts or whole numbers, with that list. It reads only
-- their text, because running a CHECK could run its owner's code.
create or replace function rowbell.column_check_lists(attribute pg_attribute) returns table (name name, allowed text[])
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp
set standard_conforming_strings = on set quote_all_identifiers = off as $$
declare
  literal constant text := $re$'(?:[^']|'')*'|\m[0-9]+\M$re$;
  quoted  constant text := '"(?:[^"]|"")*"';
  noise   constant text := '::(?:text|character varying|smallint|integer|bigint)(?:\[\])?|[()]';
begin
  return query
    select c.conname, array(select replace(regexp_replace(m[1], $re$^'|'\Z$re$, '', 'g'), $s$''$s$, $s$'$s$)
                              from regexp_matches(list, literal, 'g') as m)
      from pg_constraint c
     cross join regexp_replace(pg_get_constraintdef(c.oid), format('(%s|%s)|%s', literal, quoted, noise), '\1', 'g')
       as plain
     cross join substring(plain, format('^CHECK (?:%s|%s) = ANY ARRAY\[((?:%s|, )+)\]$',
                                        'VALUE|' || regexp_replace(attribute.attname, '\W', '.', 'g'), quoted, literal))
       as list
     where c.contype = 'c' and list is not null
       and (c.conrelid = attribute.attrelid and c.conkey = array[attribute.attnum]
            or c.contypid = any (array(select t.type from rowbell.column_types(attribute) t)));
end $$;

-- Returns a text as an event would have it if a column had it, or NULL if its type refuses it. Only the input of a
-- built-in type is run.
create or replace function rowbell.column_spelling(attribute pg_attribute, given text) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp set timezone = 'UTC' set lc_monetary = 'C' as $$
declare
  base  constant oid := rowbell.type_base(attribute.atttypid);
  spelt jsonb;
begin
  if not rowbell.type_is_built_in(base) then
    return case when (given = any (rowbell.type_labels(base))) is not false then to_jsonb(given) end;
  end if;
  execute (select format('select rowbell.value_of(%L::%s)', given, format_type(t.type, t.modifier))
             from rowbell.column_types(attribute) t where t.type = base) into spelt;
  return spelt;
exception when data_exception or syntax_error_or_access_rule_violation or feature_not_supported then
  return null;
end $$;

-- Returns why a column never has this value in an event, or NULL if it may.
create or replace function rowbell.column_value_problem(attribute pg_attribute, value jsonb) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  base  constant oid := rowbell.type_base(attribute.atttypid);
  shown constant text := format_type(attribute.atttypid, attribute.atttypmod);
  spelt jsonb;
begin
  if value = 'null' then
    return (select 'it is NOT NULL' from rowbell.column_types(attribute) t where t.is_not_null limit 1);
  elsif rowbell.type_json_kind(base) is null then
    return format('its type is %s, for which becomes takes only null and {not: null}. Use a condition', shown);
  end if;
  spelt := rowbell.column_spelling(attribute, value #>> '{}');
  if spelt is distinct from value then
    return concat('its type is ', shown, coalesce(
      ', so an event would have ' || spelt::text,
      ', with the values ' || left(array_to_string(rowbell.type_labels(base), ', '), 300)));
  end if;
  return (select min(format('the constraint %I allows only %s', c.name, left(array_to_string(c.allowed, ', '), 300)))
            from rowbell.column_check_lists(attribute) c where value #>> '{}' <> all (c.allowed));
end $$;

-- Returns a problem for each value of a `becomes` that its column cannot have. object_problem names a missing column.
create or replace function rowbell.becomes_problems(becomes jsonb, root rowbell.published) returns setof text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return query
    select f.problem
      from rowbell.becomes_tests(becomes) t cross join jsonb_array_elements(t.choices) as choice
      join pg_attribute a on a.attrelid = root.relation and a.attname = rowbell.included_column(root, t.name)
     cross join lateral (select case
       when a.attname = rowbell.column_to_read(root, root.soft_delete) then
         format('becomes: %I is the soft_delete of table %s, so its change is a delete or a create: '
                'use operations instead', t.name, root.name)
       else format('becomes: %I is never %s: ', t.name, left(choice::text, 100))
            || rowbell.column_value_problem(a, choice) end) as f (problem)
     where f.problem is not null;
end $$;

-- Returns such a problem that a migration has caused, as by renaming a label. A change may then be meant although it
-- does not match. NOT NULL hides no change, so null is not asked for.
create or replace function rowbell.becomes_lapse(becomes jsonb, root rowbell.published) returns text
language sql stable
return (select min(problem) from rowbell.becomes_problems(
          (select jsonb_object_agg(t.name, jsonb_path_query_array(t.choices, '$[*] ? (@ != null)'))
             from rowbell.becomes_tests(becomes) t), root) as problem);

-- Returns the values that a column of the root can have, as events have them, or NULL unless it lists them.
create or replace function rowbell.becomes_choices(root rowbell.published, name text) returns jsonb
language sql stable
return (select jsonb_agg(distinct rowbell.column_spelling(a, choice))
          from pg_attribute a cross join lateral (
            select unnest(rowbell.type_labels(rowbell.type_base(a.atttypid)))::text
            union select unnest(c.allowed) from rowbell.column_check_lists(a) c) as l (choice)
         where a.attrelid = (root).relation and a.attname = rowbell.included_column(root, name));

-- Returns the setting `known` for a source. While a value of `becomes` is impossible, it stays as in the `former`
-- settings.
create or replace function rowbell.becomes_known(source jsonb, former jsonb, root rowbell.published) returns jsonb
language sql stable
return jsonb_strip_nulls(jsonb_build_object('known', case
  when rowbell.becomes_lapse(source -> 'becomes', root) is not null then former -> 'known'
  else (select jsonb_object_agg(c, rowbell.becomes_choices(root, c))
          from jsonb_object_keys(source -> 'becomes') as c) end));

-- Returns a type's becomes_lapse if the column has also gained a value, which may have taken the place of the lost one.
create or replace function rowbell.becomes_doubt(declared rowbell.object_types, root rowbell.published) returns text
language sql stable
return (select min(rowbell.becomes_lapse(jsonb_build_object(c.key, c.value), root))
          from jsonb_each((declared).source -> 'becomes') c
         where ((declared).settings -> 'known' -> c.key @> rowbell.becomes_choices(root, c.key)) is not true);

-- Writes the parts of a stamp for that. A renamed label changes no table, so PostgreSQL would keep the statement.
create or replace function rowbell.becomes_stamps(becomes jsonb, root rowbell.published) returns setof text
language sql stable
begin atomic
  select format('array(select e.xmin from pg_enum e where e.enumtypid = %L order by e.enumsortorder)', y.oid)
    from jsonb_object_keys(becomes) as name
    join pg_attribute a on a.attrelid = (root).relation and a.attname = rowbell.included_column(root, name)
    join pg_type y on y.oid = rowbell.type_base(a.atttypid) where y.typtype = 'e';
end;

-- Returns a corrected `becomes` with those values of the former one that its columns can no longer have. Changes from
-- before the migration still have them, and may be on their way.
create or replace function rowbell.becomes_with_former(becomes jsonb, former jsonb, root rowbell.published)
returns jsonb
language sql stable
return (select jsonb_object_agg(t.name, case when t.is_negated then jsonb_build_object('not', c.choices)
                                             else c.choices end)
          from rowbell.becomes_tests(becomes) t cross join lateral (select t.choices || to_jsonb(array(
            select choice from rowbell.becomes_tests(former) f cross join jsonb_array_elements(f.choices) as choice
             where (f.name, f.is_negated) = (t.name, t.is_negated)
               and rowbell.becomes_lapse(jsonb_build_object(t.name, choice), root) is not null))) as c (choices));
