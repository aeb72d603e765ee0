-- Text as people type and paste it. common/base/typed.c has the same rules for flags, variables and files.

-- INTERNAL for operator.
-- Removes white space, line ends, byte order marks, no-break and zero-width spaces from both ends.
create or replace function rowbell.trimmed(value text) returns text
language plpgsql immutable strict parallel safe
set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
begin
  return btrim(value, E' \t\n\u000b\f\r\ufeff\u00a0\u200b');
end $$;

-- Returns a URL in quotes for a message. It hides what may be credentials: everything before an @, and the query.
create or replace function rowbell.url_shown(url text) returns text
language sql immutable parallel safe set search_path = pg_catalog, pg_temp
return quote_nullable(left(regexp_replace(regexp_replace(url, '^([A-Za-z]+://)?.*@', E'\\1***@'),
                                          '([?#]).+', E'\\1***'), 200));

-- INTERNAL for everybody. Public functions call it with their caller's rights.
-- Raises a problem of the caller's input, in the name of the function `called`. Does nothing if the problem is NULL.
-- It is volatile, or the planner would call it early.
create or replace function rowbell.refuse(called text, problem text) returns void
language plpgsql strict set search_path = pg_catalog, pg_temp as $$
begin
  raise exception '%: %', called, problem using errcode = 'invalid_parameter_value';
end $$;
