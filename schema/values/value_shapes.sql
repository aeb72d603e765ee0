-- The option `shapes: postgres`: gives captured values the shapes of to_jsonb, which Supabase and Hasura send.
--
-- Capture stores composites and the types of extensions as text. That text is taken apart here, because a cast to the
-- column's type would run the checks of its domains, and to_jsonb the casts of its owner.

-- Returns a text without the quotes and escapes that a field of a composite or an hstore has.
create or replace function rowbell.shape_unquoted(field text) returns text
language sql immutable strict
return case when starts_with(field, '"')
            then regexp_replace(substr(field, 2, length(field) - 2), $re$["\\](.)$re$, $re$\1$re$, 'g') else field end;

-- Returns the text of an hstore as an object, or NULL if it is another text.
create or replace function rowbell.shape_of_hstore(source text) returns jsonb
language sql stable strict
return (select coalesce(jsonb_object_agg(rowbell.shape_unquoted(pair[1]), rowbell.shape_unquoted(pair[2])),
                        case source when '' then '{}'::jsonb end)
          from regexp_matches(source, $re$("(?:[^"\\]|\\.)*")=>(?:NULL|("(?:[^"\\]|\\.)*"))$re$, 'g') as pair);

-- Returns the text of a composite as an object, or NULL if it does not have the fields of the relation.
create or replace function rowbell.shape_of_composite(source text, relation oid) returns jsonb
language plpgsql stable strict set search_path = pg_catalog, pg_temp as $$
begin
  return (
    select jsonb_object_agg(coalesce(a.attname, ''),
                            rowbell.shape_of_text(rowbell.shape_unquoted(nullif(f.field[1], '')), a.atttypid))
      from regexp_matches(source, '[(,]("(?:[^"]|"")*"|[^,)"]*)', 'g') with ordinality as f (field, place)
      full join (select x.attname, x.atttypid, row_number() over (order by x.attnum) as place from pg_attribute x
                  where x.attrelid = relation and x.attnum > 0 and not x.attisdropped) a on a.place = f.place
    having every(a.place is not null and f.place is not null));
end $$;

-- Returns an amount that is spelt in the locale C as the database's locale spells it.
create or replace function rowbell.shape_of_money(source text) returns jsonb
language plpgsql strict set lc_monetary = 'C' set search_path = pg_catalog, pg_temp as $$
declare
  amount constant money := source::money;
begin
  perform set_config('lc_monetary', rowbell.money_locale(), true);
  return to_jsonb(amount);
end $$;

-- Returns what to_jsonb gives for the value of a type that has this text.
create or replace function rowbell.shape_of_text(source text, type oid) returns jsonb
language plpgsql stable strict set search_path = pg_catalog, pg_temp as $$
declare
  base  constant regtype := rowbell.type_base(type);
  about record;
  shape jsonb;
begin
  select t.typtype, t.typname, t.typrelid, t.typcategory, t.typelem, t.typdelim into about
    from pg_type t where t.oid = base;
  if about.typtype = 'c' then
    shape := rowbell.shape_of_composite(source, about.typrelid);
  elsif about.typcategory = 'A' and about.typdelim = ',' then
    shape := rowbell.shape_of_texts(to_jsonb(source::text[]), about.typelem);
  elsif about.typtype = 'b' and about.typname = 'hstore' then
    shape := rowbell.shape_of_hstore(source);
  elsif base = 'money'::regtype and rowbell.money_spelling() = 'C' then
    shape := rowbell.shape_of_money(source);
  elsif base = any ('{bool,int2,int4,int8,float4,float8,numeric,timestamp,timestamptz,interval,json,jsonb}'::regtype[])
  then
    execute format('select to_jsonb($1::%s)', base) into shape using source;
  end if;
  return coalesce(shape, to_jsonb(source));
end $$;

-- The same for a JSON string, or for each string in nested arrays.
create or replace function rowbell.shape_of_texts(texts jsonb, type oid) returns jsonb
language plpgsql stable strict set search_path = pg_catalog, pg_temp as $$
begin
  if jsonb_typeof(texts) = 'array' then
    return to_jsonb(array(select rowbell.shape_of_texts(item, type) from jsonb_array_elements(texts) as item));
  end if;
  return case jsonb_typeof(texts) when 'string' then rowbell.shape_of_text(texts #>> '{}', type) else texts end;
end $$;

-- Returns a captured value in the shape of to_jsonb. It stays as it is if it does not fit the column's present type, or
-- if JSON within it is beyond the limits of a value.
create or replace function rowbell.shape_of_value(value jsonb, type oid) returns jsonb
language plpgsql stable strict
set timezone = 'UTC' set intervalstyle = 'postgres' set extra_float_digits = 1 set array_nulls = on
set search_path = pg_catalog, pg_temp as $$
declare
  item_type constant oid := rowbell.type_base(coalesce(rowbell.type_element(type), type));
  shape     jsonb;
begin
  shape := rowbell.shape_of_texts(value, case jsonb_typeof(value) when 'array' then item_type else type end);
  return case when rowbell.json_is_deep(shape) or rowbell.json_digits(shape, 65536) > 65536 then value else shape end;
exception when data_exception or program_limit_exceeded or feature_not_supported then
  return value;
end $$;

-- Returns the types of those of a table's included columns that capture may store in another shape, by their names.
create or replace function rowbell.shape_types(relation oid, columns text[]) returns jsonb
language plpgsql stable strict set search_path = pg_catalog, pg_temp as $$
declare
  publication constant rowbell.published := rowbell.published_of(relation);
begin
  return (select coalesce(jsonb_object_agg(name, a.atttypid), '{}')
            from unnest(columns) as name cross join rowbell.included_column(publication, name) as source
            join pg_attribute a on a.attrelid = relation and a.attname = source
           cross join rowbell.type_base(coalesce(rowbell.type_element(a.atttypid), a.atttypid)) as item_type
           where item_type >= 16384 or rowbell.type_contains(item_type, '{interval,money}'));
end $$;

-- Returns the data of a row change, with `old` and `new` in the shapes of to_jsonb. `types` comes from shape_types.
create or replace function rowbell.values_shaped(data jsonb, types jsonb) returns jsonb
language plpgsql stable strict set search_path = pg_catalog, pg_temp as $$
declare
  member record;
begin
  for member in
      select side, t.key, rowbell.shape_of_value(data #> array[side, t.key], t.value::oid) as shape
        from jsonb_each_text(types) t cross join unnest('{old,new}'::text[]) as side
       where jsonb_typeof(data #> array[side, t.key]) in ('string', 'array') loop
    data := jsonb_set(data, array[member.side, member.key], member.shape);
  end loop;
  return data;
end $$;
