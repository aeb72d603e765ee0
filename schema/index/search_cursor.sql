-- A cursor names a result's place in the order of a search. A rank depends only on its document and the query, so
-- changes of other documents move no result across a cursor.

-- Returns a cursor, which is safe in a URL. It has the bytes of the rank, because no setting rounds those.
create or replace function rowbell.search_cursor(rank real, name text, key text, subscription_id int) returns text
language sql stable
return concat_ws('-', encode(float4send(rank), 'hex'), encode(convert_to(name, 'UTF8'), 'hex'),
                 encode(convert_to(key, 'UTF8'), 'hex'), subscription_id);

-- Returns the parts of a cursor, which are NULL for NULL and ''. No rank is negative, so the bytes sort as ranks do.
create or replace function rowbell.search_cursor_parts(
  given text, out rank_bytes bytea, out name text, out key text, out subscription_id int)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  parts constant text[] := regexp_match(given, '^([0-9a-f]{8})-([0-9a-f]+)-([0-9a-f]*)-([0-9]+)$');
begin
  if parts is null and given <> '' then
    raise data_exception;
  end if;
  rank_bytes := decode(parts[1], 'hex');
  name := convert_from(decode(parts[2], 'hex'), 'UTF8');
  key := convert_from(decode(parts[3], 'hex'), 'UTF8');
  subscription_id := parts[4]::int;
exception when data_exception then
  raise exception 'rowbell.search_page: after is not a cursor' using errcode = 'invalid_parameter_value',
    hint = 'Pass the column cursor of the last result, or NULL for the first page.';
end $$;
