-- Checks the comparisons of a condition against what the events of a table can hold. jsonpath converts nothing: a
-- comparison of a text with a number is unknown, whatever its operator, and the event is skipped without an error.
-- What is not certain passes, such as the contents of a JSON column.

-- Returns the column that an index or an option of a table means by a name, or NULL if there is none.
create or replace function rowbell.column_meant(publication rowbell.published, name text) returns pg_attribute
language sql stable
return (select a from pg_attribute a
         where a.attrelid = (publication).relation and a.attnum > 0
           and a.attname = rowbell.column_to_read(publication, name));

-- Returns the comparisons of a condition. `other` is a JSON value or a second path. Paths begin with $ and have no
-- filters, so exists($.a ? (1 < @.b)) gives the path $."a"."b", the sign < and 1. A path alone is compared with true.
create or replace function rowbell.condition_comparisons(condition jsonpath)
returns table (written text, path text, sign text, other text)
language plpgsql immutable strict set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  string  constant text := $re$"(?:[^"\\]|\\.)*"$re$;
  step    constant text := format($re$(?:\.%s|\.\*|\.\w+\(\)|\[[^]]*\])$re$, string);
  signs   constant text := '[=!]=|[<>]=?|starts with';
  literal constant text := string || '|-?[0-9][0-9.]*|true|false|null';
  source  constant text := regexp_replace(condition::text, '^strict ', '');
begin
  return query select source, source, '==', 'true' where source ~ format('^[$]%s*$', step);
  return query
  with tokens as (
    select m.i, m.parts[1] as token, count(*) filter (where m.parts[1] ^@ '$') over (order by m.i) as path_number
      from regexp_matches(source, format('[$@]%1$s*|%1$s+|%2$s|%3$s|[^ ]', step, literal, signs), 'g')
           with ordinality as m (parts, i)),
  operands as (
    select t.i, t.token,
           case when t.token ~ format('^(%s)$', literal) then t.token
                when t.token ~ '^[$@.[]' then
                  string_agg(t.token, '') filter (where t.token ~ '^[$.[]')
                    over (partition by t.path_number order by t.i) || coalesce(substring(t.token, '^@(.*)'), '')
           end as operand
      from tokens t),
  triples as (
    select lag(o.operand) over w as before, o.token, lead(o.operand) over w as after, lead(o.token, 2) over w as next
      from operands o window w as (order by o.i))
  select concat_ws(' ', t.before, t.token, t.after), case when t.before ^@ '$' then t.before else t.after end,
         t.token, case when t.before ^@ '$' then t.after else t.before end
    from triples t
   where t.token ~ format('^(%s)$', signs) and (t.before, t.after) is not null and t.next is distinct from '?';
end $$;

-- Returns the JSON type that rowbell.value_of gives to a base type that is no array, or NULL if it can be any.
create or replace function rowbell.type_json_kind(type oid) returns text
language sql stable
return case when type = any ('{int2,int4,int8,float4,float8,numeric}'::regtype[]) then 'number'
            when type = 'bool'::regtype then 'boolean'
            when type <> all ('{json,jsonb}'::regtype[]) and rowbell.type_element(type) is null then 'string' end;

-- Returns the labels of an enum, or NULL for another type.
create or replace function rowbell.type_labels(type oid) returns text[]
language sql stable
return (select array_agg(e.enumlabel::text order by e.enumsortorder) from pg_enum e where e.enumtypid = type);

-- Returns how the values of a base type are spelt in JSON, if they have one form: a pattern, and an example.
create or replace function rowbell.type_spelling(type oid, out pattern text, out example text)
language sql stable
begin atomic
  select s.pattern, s.example
    from (values ('{int2,int4,int8}'::regtype[], '^-?[0-9]+([.]0*)?$', '42'),
                 ('{money}', '^-?[$][0-9,]+[.][0-9]{2}$', '"$1,500.00"'),
                 ('{uuid}', '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$', '"a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"'),
                 ('{date}', '^[0-9]{4,}(-[0-9]{2}){2}( BC)?$|infinity', '"2030-01-31"'),
                 ('{time}', '^([0-9]{2}:){2}[0-9.]+$', '"09:30:00"'),
                 ('{timestamp}', 'T([0-9]{2}:){2}[0-9.]+( BC)?$|infinity', '"2030-01-31T09:30:00"'),
                 ('{timestamptz}', 'T([0-9]{2}:){2}[0-9.]+[+]00:00|infinity', '"2030-01-31T09:30:00+00:00"'),
                 ('{interval}', '^P|infinity', '"P1DT2H"'),
                 ('{bytea}', '^.x[0-9a-f]*$', $json$"\\x00ff"$json$)) as s (types, pattern, example)
   where type = any (s.types);
end;

-- False if a comparison with this value, which has the right JSON type, cannot tell the values of a base type apart.
create or replace function rowbell.type_may_match(type oid, modifier int, sign text, value text) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  labels     constant text[] := rowbell.type_labels(type);
  characters constant int := nullif(modifier, -1) - 4;
begin
  return case
    when sign = 'starts with' then (select bool_or(label ^@ value) from unnest(labels) as label)
    when type = 'money'::regtype and rowbell.money_spelling() <> 'C' then true
    when sign not in ('==', '!=') then type <> 'money'::regtype or value ~ '^-?[$]'
    when labels is not null then value = any (labels)
    when type = 'bpchar'::regtype then length(value) = characters
    when type = 'varchar'::regtype then length(value) <= characters
    else value ~ (rowbell.type_spelling(type)).pattern end is not false;
end $$;

-- Returns a condition without the digits of its whole numbers, on which type_may_match does not depend. So conditions
-- with the same outline read the same columns, and either all of them have a problem or none has.
create or replace function rowbell.condition_outline(condition jsonpath) returns text
language sql immutable
return regexp_replace(condition::text collate "C", $re$("(?:[^"\\]|\\.)*"|[.][0-9]+)|[0-9]+$re$, $re$\1$re$, 'g');

-- Describes what a path finds in the events of a table. There is no row unless the path leads to a member that every
-- row change has, or to an included column that the role `owner` may read.
--   kind       the JSON type; `nothing` if the path goes into a value that has no parts; NULL if it can be any
--   source     the column, if any
--   type       the base type of the value, if that is the column or one of its elements
create or replace function rowbell.path_finds(owner name, publication rowbell.published, path text, is_strict boolean)
returns table (kind text, source name, type oid)
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  parts       constant text[] := regexp_match(
    path, $re$^\$\.(?:"(?:old|new)"\.("(?:[^"\\]|\\.)*")|"(table|key|op|version|changed|omitted)")(.*)$re$);
  column_name constant text := parts[1]::jsonb #>> '{}';
  steps       constant text := parts[3];
  attribute   pg_attribute;
  is_array    boolean := parts[2] in ('changed', 'omitted');
begin
  if path in ('$."old"', '$."new"') then
    kind := 'object';
  elsif parts[2] is not null then
    kind := 'string';
  elsif column_name = any (rowbell.included_names(publication)) then
    attribute := rowbell.column_meant(publication, rowbell.included_column(publication, column_name));
    if attribute.attname is null
       or rowbell.columns_denied(owner, publication.relation, array[attribute.attname]) is not null then
      return;
    end if;
    source := attribute.attname;
    is_array := rowbell.type_element(attribute.atttypid) is not null;
    type := rowbell.type_base(coalesce(rowbell.type_element(attribute.atttypid), attribute.atttypid));
    kind := rowbell.type_json_kind(type);
  else
    return;
  end if;
  if steps like '%()' then
    kind := case when steps like '%.size()' then 'number' else 'string' end;
    type := null;
  elsif kind is not null and (steps like '%.%' or is_strict and steps <> '' and not is_array) then
    kind := 'nothing';
  elsif is_strict and steps = '' and is_array then   -- lax mode would compare its elements
    kind := 'array';
  end if;
  return next;
end $$;

-- Tells how the values of a column look to a condition.
create or replace function rowbell.column_json_hint(attribute pg_attribute, type oid) returns text
language sql stable
return format('Column %I has the type %s, whose %s are JSON %ss%s.',
              (attribute).attname, format_type((attribute).atttypid, (attribute).atttypmod),
              case when rowbell.type_element((attribute).atttypid) is null then 'values' else 'elements' end,
              coalesce(rowbell.type_json_kind(type), 'value'),
              coalesce(': ' || left(array_to_string(rowbell.type_labels(type), ', '), 300),
                       ' such as ' || (rowbell.type_spelling(type)).example,
                       case when type = 'bpchar'::regtype then ', padded with spaces' end));

-- Judges each comparison of a subscription's condition for one table, where path_finds knows the path.
--   problem      `kind` if the sides have different JSON types, `value` if the column never has that value, `whole` if
--              it compares a whole array or JSON column, or NULL
--   name       the column as the condition spells it, if the path ends there
--   of_column  the path leads to a column
--   hint       names the type and its labels, so it is NULL unless the role `reader` may read the column
create or replace function rowbell.table_comparison_problems(
  target rowbell.subscriptions, publication rowbell.published, reader name)
returns table (written text, problem text, name text, of_column boolean, hint text)
language plpgsql stable rows 3 set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  is_strict constant boolean := target.condition::text ^@ 'strict ';
  whole     constant text := '^\$\."(?:old|new)"\.("(?:[^"\\]|\\.)*")$';
begin
  return query
  select c.written,
         case when f.kind = 'nothing' then 'kind'
              when v.value = 'null' then null
              when v.value in ('"NaN"', '"Infinity"', '"-Infinity"')
                   and f.type = any ('{float4,float8,numeric}'::regtype[]) then null
              when n.name is not null and (f.kind is null or rowbell.type_element(a.atttypid) is not null)
                   and c.sign in ('==', '!=')
                   and (c.other ~ '^"([{].*[}]|[[].*[]])"$' or c.other ~ whole and coalesce(o.kind, 'array') = 'array')
                then 'whole'
              when f.kind <> coalesce(jsonb_typeof(v.value), o.kind) or f.kind in ('array', 'object') then 'kind'
              when not rowbell.type_may_match(f.type, a.atttypmod, c.sign, v.value #>> '{}')
                then 'value' end,
         n.name, f.source is not null,
         case when f.type is null then format('%s is %s.', c.path, coalesce('a ' || nullif(f.kind, 'nothing'), 'empty'))
              when rowbell.columns_denied(reader, publication.relation, array[f.source]) is null
                then rowbell.column_json_hint(a, f.type) end
    from rowbell.condition_comparisons(target.condition) c
   cross join lateral (select case when not c.other ^@ '$' then c.other::jsonb end) as v (value)
   cross join substring(c.path, whole) as n (name)
   cross join rowbell.path_finds(target.owner, publication, c.path, is_strict) f
    left join pg_attribute a on a.attrelid = publication.relation and a.attname = f.source
    left join rowbell.path_finds(target.owner, publication, c.other, is_strict) o on true;
end $$;
