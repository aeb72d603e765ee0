-- A captured value does not tell JSON's null from NULL, but the expressions of an untracked type can. So for each
-- column of JSON that they read, capture stores a further value, its *flag*: whether the column is not NULL. No
-- subscription can name a flag.

-- Returns the name of the flag for an included name.
create or replace function rowbell.json_flag(included text) returns text
language sql immutable
return 'rowbell$' || to_hex(hashtextextended(included collate "C", 0));

-- True for the name of a value that is no column's, such as a flag.
create or replace function rowbell.is_own_value(name text) returns boolean
language sql immutable
return starts_with(name, 'rowbell$');

-- Returns a publication that also includes its flags.
create or replace function rowbell.published_with_flags(publication rowbell.published) returns rowbell.published
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  read  constant name[] := array(
    select rowbell.included_column(publication, c)
      from rowbell.object_types o cross join jsonb_array_elements_text(o.settings #> '{computed,columns}') as c
     where o.source ->> 'from' = publication.name and not o.source ? 'track');
  flags record;
begin
  if read = '{}' then
    return publication;
  end if;
  select array_agg(rowbell.json_flag(c.name)::name) as names, array_agg(c.source) as sources into flags
    from unnest(publication.include, rowbell.published_sources(publication)) as c (name, source)
    join pg_attribute a
      on a.attrelid = publication.relation and a.attname = rowbell.included_column(publication, c.name)
   where a.attname = any (read) and rowbell.type_contains(a.atttypid, '{json,jsonb}');
  if flags.names is not null then
    publication.sources := rowbell.published_sources(publication) || flags.sources;
    publication.include := publication.include || flags.names;
  end if;
  return publication;
end $$;
