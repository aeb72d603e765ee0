-- A reference is an option as a file has written it, with ${NAME} or a path: {"secret": {"secret_file": "a.txt"}}.
-- rowbell.managed keeps them for `export`. Whoever applies the export reads those variables and files, and sends them
-- to the subscription's URL. So it matters who has stored a reference, and for which URL.
--
-- The reference null, as in {"url": null}, withholds an option: its value may be a credential, so the CLI exports null
-- in its place. An entry with such a reference and without that option keeps the stored value.

-- Returns the text of a credential without the defaults of its variables. Returns NULL if the rest could be the whole
-- credential: it has no variable, or only ones that may be empty.
create or replace function rowbell.reference_without_defaults(written jsonb) returns jsonb
language sql stable
return case when jsonb_typeof(written) = 'string' and written #>> '{}' ~ $re$(?<!\$)\$\{\w+(:-[^}]+)?\}$re$
            then to_jsonb(regexp_replace(written #>> '{}', $re$(?<!\$)(\$\{\w+):-[^}]*$re$, $re$\1$re$, 'g')) end;

-- Returns what may be stored of an option that a file has written under the key `spelling`, or NULL.
create or replace function rowbell.reference_to_store(option text, spelling text, written jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if written @? 'strict $.**{2}' or written @? 'strict $.** ? (@.type() == "number")' then   -- not from a file
    return null;
  elsif option = 'headers' and jsonb_typeof(written) = 'object' then
    return (select jsonb_object_agg(h.key, kept)
              from jsonb_each(written) h cross join rowbell.reference_without_defaults(h.value) as kept
             where kept is not null);
  elsif written::text ~ 'PRIVATE KEY' or spelling !~ '_file$' and option <> 'fixed_headers' and exists (
          select from rowbell.option_table() o where o.key = option and o.rule ->> 'type' in ('headers', 'secret')) then
    return rowbell.reference_without_defaults(written);
  end if;
  return written;
end $$;

-- Returns what may be stored of an entry's references, or NULL. Operators read it, and it is not sealed.
create or replace function rowbell.references_to_store(given jsonb) returns jsonb
language plpgsql stable strict set search_path = pg_catalog, pg_temp as $$
begin
  return (select jsonb_object_agg(o.key, r.reference)
            from jsonb_each(case jsonb_typeof(given) when 'object' then given end) o
           cross join lateral (
             select jsonb_build_object(w.key, kept)
               from jsonb_each(case jsonb_typeof(o.value) when 'object' then o.value end) w
              cross join rowbell.reference_to_store(o.key, w.key, w.value) as kept
              where kept is not null
             union all
             select o.value where o.value = 'null') as r (reference));
end $$;

-- Returns an entry with these references, or with none for NULL.
create or replace function rowbell.references_set(entry jsonb, given jsonb) returns jsonb
language sql immutable
return case when given is null then entry - 'references' else entry || jsonb_build_object('references', given) end;

-- Returns the references of an entry. That of a secret URL is withheld unless all of the path comes from variables.
create or replace function rowbell.references_hiding_url(entry jsonb, given jsonb) returns jsonb
language sql stable
return case when (entry @> '{"secret_url": true}') is not true then given else
  coalesce(given, '{}') || jsonb_build_object('url', (
    select jsonb_build_object('url', kept) from rowbell.reference_without_defaults(given #> '{url,url}') as kept
     where kept #>> '{}' ~ $re$^([A-Za-z]+://)?[^/?]*([/?]|\$\{\w+\})*\Z$re$)) end;

-- Returns managed.origin, which tells who has stored the references, and for which URLs.
create or replace function rowbell.references_origin(author name, target rowbell.subscriptions) returns jsonb
language sql stable
return jsonb_build_object('author', author) || (
  select jsonb_object_agg(key, rowbell.url_digest((target).settings ->> key))
    from unnest('{url,oauth_token_url}'::text[]) key);

-- Returns why the caller's export must not have a subscription's references, or NULL if it may. Their author needs the
-- rights of the caller or of the schema's owner. Being an operator is not enough, as operators may not read secrets.
create or replace function rowbell.references_doubt(caller name, target rowbell.subscriptions, managed rowbell.managed)
returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  author constant name := managed.origin ->> 'author';
begin
  return case
    when managed.sources is null then null
    when author is null then 'their author is not known until the file is applied again'
    when not rowbell.acts_as(author, caller) and not rowbell.acts_as(author, current_user)
      then 'another role has applied them'
    when exists (select from jsonb_each_text(rowbell.references_origin(author, target)) o
                  where not managed.sources ? o.key and o.value is distinct from managed.origin ->> o.key)
      then 'they were applied for another URL' end;
end $$;

-- Returns the entry of a subscription in the caller's export, with its references. If they are in doubt, their options
-- are withheld. No export has the values of headers or secrets, or a secret URL.
create or replace function rowbell.references_exported(
  caller name, target rowbell.subscriptions, managed rowbell.managed, entry jsonb)
returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  is_secret constant boolean := entry @> '{"secret_url": true}';
  sources   constant jsonb := rowbell.references_hiding_url(entry, managed.sources);
begin
  -- A file that withholds its URL can have no variables (see references_filled).
  return rowbell.references_set(case when is_secret then entry || '{"url": null}' else entry end, case
    when rowbell.references_doubt(caller, target, managed) is null and not (is_secret and sources -> 'url' = 'null')
      then sources
    else (select jsonb_object_agg(key, null::text) from jsonb_object_keys(sources - 'headers') key
           where entry ? key) end);
end $$;

-- Returns an entry with the stored values of the options that it withholds.
create or replace function rowbell.references_filled(stored rowbell.subscriptions, entry jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  given constant jsonb := case jsonb_typeof(entry -> 'references') when 'object' then entry -> 'references' end;
  known jsonb;
  key   text;
begin
  if stored.settings @> '{"secret_url": true}' and coalesce(entry -> 'url', given -> 'url') = 'null' then
    perform rowbell.plan_refuse(rowbell.secret_url_problem(stored.settings, entry, '{}'));
    entry := entry || jsonb_build_object('url', stored.settings -> 'url');
  end if;
  for key in select r.key from jsonb_each(given) r where r.value = 'null' loop
    -- Another role may change the URL, and would then be sent what the variables hold.
    perform rowbell.plan_refuse(format('%s is null, but other keys have variables or files: give its value too', key))
      where key in ('url', 'oauth_token_url') and jsonb_strip_nulls(given) <> '{}';
    continue when entry ? key;
    known := case when stored.id is not null then
      rowbell.subscription_declared(stored) - 'headers' || jsonb_build_object('owner', stored.owner) end;
    perform rowbell.plan_refuse(format('%s has no value, and none is stored: give one, or leave the key out', key))
      where known -> key is null;
    entry := entry || jsonb_build_object(key, known -> key);
  end loop;
  return entry;
end $$;

-- Brings the references of an earlier release into today's form. Any operator may have stored them.
create or replace function rowbell.references_upgrade() returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  exposed text;
begin
  with cleaned as (
    update rowbell.managed m
       set sources = rowbell.references_to_store(m.sources), origin = rowbell.references_origin(null, s)
      from rowbell.subscriptions s join rowbell.managed was on was.subscription_id = s.id
     where s.id = m.subscription_id and m.sources is not null and m.origin is null
    returning s.name, m.sources is distinct from was.sources as has_changed)
  select string_agg(c.name, ', ' order by c.name) into exposed from cleaned c where c.has_changed;
  if exposed is not null then
    raise warning 'this upgrade removes the defaults of secrets and headers that were stored in plain text for %. '
                  'Operators could read them, and backups have them: change those that are real', exposed;
  end if;
end $$;
