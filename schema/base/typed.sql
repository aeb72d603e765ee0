-- Text as people type and paste it. common/base/typed.c has the same rules for flags, variables and files.

-- Removes white space, line ends, byte order marks, no-break and zero-width spaces from both ends. It works on the
-- bytes of UTF-8, because the database's encoding may lack these characters. Patterns are anchored at the start, so the
-- time is linear.
create or replace function rowbell.trimmed(value text) returns text
language plpgsql immutable strict parallel safe set search_path = pg_catalog, pg_temp as $$
begin
  return convert_from(decode(reverse(regexp_replace(reverse(regexp_replace(encode(convert_to(value, 'UTF8'), 'hex'),
           '^(?:20|0[9a-d]|c2a0|e2808b|efbbbf)+', '')), '^(?:02|[9a-d]0|0a2c|b8082e|fbbbfe)+', '')), 'hex'), 'UTF8');
end $$;

-- Returns a URL in quotes for a message. It hides what may be credentials: everything before an @, and the query.
create or replace function rowbell.url_shown(url text) returns text
language sql immutable parallel safe set search_path = pg_catalog, pg_temp
return quote_nullable(left(regexp_replace(regexp_replace(url, '^([A-Za-z]+://)?.*@', E'\\1***@'),
                                          '([?#]).+', E'\\1***'), 200));

-- Raises a problem of the caller's input, in the name of the function `called`. Does nothing if the problem is NULL.
-- It is volatile, or the planner would call it early.
create or replace function rowbell.refuse(called text, problem text) returns void
language plpgsql strict set search_path = pg_catalog, pg_temp as $$
begin
  raise exception '%: %', called, problem using errcode = 'invalid_parameter_value';
end $$;
