-- Reads what a customer sends. Each function returns the value, or ends the request with a problem.

-- Parses a body, which may be empty. `shape` has the JSON type of each allowed member. Arrays and objects hold only
-- texts, so no later step meets a deep value, or a list of numbers with huge exponents. A body may also repeat
-- the other members of `shown`, the object that it changes. Their values are not checked.
create or replace function rowbell.input_body(body text, shape jsonb, shown jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  given constant jsonb := rowbell.json_or_null(coalesce(nullif(body, ''), '{}'));
  words constant jsonb := '{"string": "a text", "number": "a number", "boolean": "true or false",
                            "array": "an array of texts", "object": "an object of texts"}'::jsonb;
begin
  perform rowbell.portal_refuse('malformed', 'The body must be a JSON object.')
    where jsonb_typeof(given) is distinct from 'object';
  perform rowbell.portal_refuse('invalid', case
            when not shape ? m.key then format('The field %s cannot be set here.', to_json(left(m.key, 60)))
            when jsonb_typeof(m.value) not in ('null', shape ->> m.key)
              or m.value @? 'strict $.**{1} ? (@.type() != "string")'
              then format('%s must be %s.', m.key, words ->> (shape ->> m.key)) end, left(m.key, 60))
     from jsonb_each(given) m where shape ? m.key or (shown ? m.key) is not true;
  return given;
end $$;

-- Returns a member as text, or NULL if it is absent. The whole of it must match `pattern`.
create or replace function rowbell.input_text(given jsonb, key text, pattern text, expected text) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.portal_refuse('invalid', format('%s must be %s.', key, expected), key)
    where (given ->> key) collate "C" !~* format('^(%s)$', pattern);
  return given ->> key;
end $$;

-- Returns a member that is a whole number in a range, or NULL if it is absent.
create or replace function rowbell.input_number(given jsonb, key text, lowest int, highest int) returns int
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  expected constant text := format('a whole number from %s to %s', lowest, highest);
  number   constant int := rowbell.input_text(given, key, '[0-9]{1,9}([.]0{1,9})?', expected)::numeric::int;
begin
  perform rowbell.portal_refuse('invalid', format('%s must be %s.', key, expected), key)
    where number not between lowest and highest;
  return number;
end $$;

-- Returns a member that is a time by RFC 3339, or NULL if it is absent.
create or replace function rowbell.input_time(given jsonb, key text) returns timestamptz
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  expected constant text := 'a time with its zone, such as 2030-01-31T14:05:00Z';
  pattern  constant text := '[0-9]{4}(-[0-9]{2}){2}T[0-9]{2}(:[0-9]{2}){2}([.][0-9]{1,9})?(Z|[-+][0-9]{2}:[0-9]{2})';
begin
  return rowbell.input_text(given, key, pattern, expected)::timestamptz;
exception when data_exception then
  perform rowbell.portal_refuse('invalid', format('%s must be %s.', key, expected), key);
  return null;
end $$;
