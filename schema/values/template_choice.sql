-- Which template a subscription has for a type (docs/delivery/templates.md). body_templates.sql parses and renders it.

-- Returns the key of the option `bodies` that applies to a type, or NULL: the type itself, or the longest pattern such
-- as orders.*, or the longest such as *.delete, or *.
create or replace function rowbell.template_key(bodies jsonb, type text) returns text
language plpgsql immutable strict set search_path = pg_catalog, pg_temp as $$
begin
  if bodies ? type then
    return type;
  end if;
  return (select pattern from jsonb_object_keys(bodies) as pattern where rowbell.type_matches(pattern, type)
           order by starts_with(pattern, '*'), length(pattern) desc limit 1);
end $$;

-- Returns the template of a type, or NULL if the type has the usual body. A backfill's row is like a create of its
-- table. Its end is no event that the template of all types was written for, and would pass for one.
create or replace function rowbell.template_of(settings jsonb, type text, table_name text default null) returns text
language sql immutable
return coalesce(
  settings -> 'bodies' ->> rowbell.template_key(settings -> 'bodies', type),
  case when type = 'rowbell.backfill.read'
       then settings -> 'bodies' ->> rowbell.template_key(settings -> 'bodies', table_name || '.create') end,
  case when type <> 'rowbell.backfill.done' then settings ->> 'body' end);

-- True if no template of these settings can read data.old or data.changed, or all of the data. Printing these is a
-- large part of an update's cost. It only searches the texts, and is false when in doubt.
create or replace function rowbell.templates_skip_old(settings jsonb) returns boolean
language sql immutable
return ((settings ->> 'body') || coalesce(settings ->> 'bodies', '')) collate "C"
       not like all (array['%.old%', '%.changed%', '%data[%', '%data}%', '%data %', '%data|%', E'%\\\\u%']);
