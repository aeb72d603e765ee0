-- The extra headers of a webhook. Operators cannot read their values, so single headers are changed here. Names ignore case.

-- The headers after the changes `headers` (all of them), `remove_headers` (names) and `add_headers` (some of them). NULL if there are none.
create or replace function rowbell.headers_changed(headers jsonb, changes jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  removed constant text[] := rowbell.call_texts(changes, 'remove_headers');
  added   constant jsonb := coalesce(changes -> 'add_headers', '{}');
  result  jsonb := nullif(coalesce(changes -> 'headers', headers), 'null');
  unknown text;
  dropped text;
begin
  if jsonb_typeof(added) <> 'object' or jsonb_typeof(changes -> 'remove_headers') <> 'array' then
    raise exception 'rowbell.set_webhook: add_headers is an object of texts, and remove_headers an array of names' using errcode = 'invalid_parameter_value';
  elsif jsonb_typeof(result) <> 'object' then
    return result;   -- rowbell.settings_problem says why
  end if;
  select r into unknown from unnest(removed) r where not exists (select from jsonb_object_keys(result) k where lower(k) = lower(r)) limit 1;
  if found then
    raise exception 'rowbell.set_webhook: there is no header % to remove', quote_nullable(left(unknown, 60)) using errcode = 'invalid_parameter_value';
  end if;
  if changes ?| '{add_headers,remove_headers}' then
    select nullif(coalesce(jsonb_object_agg(h.key, h.value), '{}') || added, '{}') into result from jsonb_each(result) h
     where lower(h.key) not in (select lower(n) from unnest(removed || array(select jsonb_object_keys(added))) n);
  end if;

  select string_agg(k, ', ' order by k) into dropped from jsonb_object_keys(headers) k
   where jsonb_typeof(changes -> 'headers') = 'object' and lower(k) not in (select lower(n) from jsonb_object_keys(result) n);
  if dropped is not null then
    raise warning 'rowbell.set_webhook: the new headers replace all others, so these are no longer sent: %. To change one, use --add-header '
                  'and --remove-header, or add_headers and remove_headers', dropped;
  end if;
  return result;
end $$;
