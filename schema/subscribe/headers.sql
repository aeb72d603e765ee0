-- The custom headers of webhooks and brokers. subscription_check.sql explains `was`, `changes` and `wanted`.

-- Returns the headers after the changes `headers` (all of them), `remove_headers` (names) and `add_headers` (some of
-- them), or NULL if there are none. Operators cannot read the values, so single headers are changed here. Names ignore
-- case.
create or replace function rowbell.headers_changed(called text, headers jsonb, changes jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  removed constant text[] := rowbell.call_texts(changes, 'remove_headers');
  added   constant jsonb := coalesce(changes -> 'add_headers', '{}');
  result  jsonb := nullif(coalesce(changes -> 'headers', headers), 'null');
  dropped text;
begin
  if jsonb_typeof(added) <> 'object' or jsonb_typeof(changes -> 'remove_headers') <> 'array' then
    perform rowbell.refuse(called, 'add_headers is an object of texts, and remove_headers an array of names');
  elsif jsonb_typeof(result) <> 'object' then
    return result;   -- rowbell.option_problem says why
  end if;
  perform rowbell.refuse(called, format('there is no header %L to remove', left(name, 60)))
     from unnest(removed) name
    where not exists (select from jsonb_object_keys(result) stored where lower(stored) = lower(name));
  if changes ?| '{add_headers,remove_headers}' then
    select nullif(coalesce(jsonb_object_agg(h.key, h.value), '{}') || added, '{}') into result from jsonb_each(result) h
     where lower(h.key) not in (select lower(name) from unnest(removed || array(select jsonb_object_keys(added))) name);
  end if;

  select string_agg(stored, ', ' order by stored) into dropped from jsonb_object_keys(headers) stored
   where jsonb_typeof(changes -> 'headers') = 'object'
     and lower(stored) not in (select lower(name) from jsonb_object_keys(result) name);
  if dropped is not null then
    raise warning '%: the new headers replace all others, so these are no longer sent: %. To change one, use '
                  '--add-header and --remove-header, or add_headers and remove_headers', called, dropped;
  end if;
  return result;
end $$;

-- Refuses a new header or URL with a placeholder, which would be sent as it is. As an idempotency key, it would make
-- the receiver drop all events but the first. The error never quotes a value, which may be a credential.
create or replace function rowbell.placeholders_check(was rowbell.subscriptions, wanted rowbell.subscriptions)
returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.option_refuse('rowbell', format(
            'subscription %s: %s has {{, which would be sent as it is: only a body has placeholders. For the event''s '
            'id or type, use --id-header or --type-header', wanted.name, given.place), given.option)
     from (select option, 'the header ' || h.key, h.value, was.settings -> option ->> h.key
             from unnest('{headers,fixed_headers}'::text[]) as option, jsonb_each_text(wanted.settings -> option) h
           union all
           select u.key, u.title, wanted.settings ->> u.key, was.settings ->> u.key
             from (values ('url', 'the URL'), ('oauth_token_url', 'the token URL')) as u (key, title)
          ) as given (option, place, value, former)
    where given.value ~ '[{][{] *[a-z_][^{}]*[}][}]' and given.value is distinct from given.former;
end $$;
