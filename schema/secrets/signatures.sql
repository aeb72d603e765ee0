-- A signature of one's own: the rules that tie its options together. common/webhook/webhook_signature.c signs.

-- Returns the headers that a webhook may send besides its custom ones, as common/webhook/webhook_settings.c writes
-- them. `option` is the option that has chosen the name, or NULL.
create or replace function rowbell.own_headers(settings jsonb) returns table (name text, option text)
language sql immutable
begin atomic
  select settings ->> key, key from unnest('{signature_header,id_header,timestamp_header,type_header}'::text[]) key
   where settings ? key
  union all
  select name, 'fixed_headers' from jsonb_object_keys(settings -> 'fixed_headers') name
  union all
  select h.name, null from (values
    ('webhook-id', not settings ? 'id_header' or settings @> '{"standard_headers": true}'),
    ('webhook-timestamp', not settings ? 'timestamp_header' or settings @> '{"standard_headers": true}'),
    ('webhook-signature', not settings ? 'signature_header' and not settings @> '{"signature": "body"}'
                          or settings @> '{"standard_headers": true}'),
    ('x-hub-signature-256', not settings ? 'signature_header' and settings @> '{"signature": "body"}'),
    ('webhook-source', true), ('webhook-scope', true), ('traceparent', true),
    ('user-agent', not exists (select from jsonb_object_keys(settings -> 'fixed_headers') name
                                where lower(name collate "C") = 'user-agent')),
    ('authorization', settings ? 'oauth_token_url')) as h (name, is_sent)
   where h.is_sent;
end;

-- True if the request has room for several signatures, so that an old secret can sign during a grace period.
create or replace function rowbell.signature_has_grace(settings jsonb) returns boolean
language sql immutable
return coalesce(settings ->> 'signature', 'standard') in ('standard', 'timestamp')
    or settings @> '{"standard_headers": true}';

-- Raises an error unless the chosen names of headers are valid, and differ from those of all other headers.
create or replace function rowbell.own_headers_check(called text, settings jsonb) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  -- A custom header cannot have the name of a signature, but these can.
  perform rowbell.option_refuse(called, h.option || ': ' || case
      when length(h.name) > 100 then 'a name has at most 100 characters'
      when h.name collate "C" ~* '^(webhook-[a-z0-9_-]*|x-hub-signature-256)$' then null
      else rowbell.option_header_problem(h.name, '""') end, h.option)
     from rowbell.own_headers(settings) h where h.option is not null;
  perform rowbell.option_refuse(called, format(
      '%s: the request has another header %s, %s: choose another name', h.option, h.name, case other.option
        when 'headers' then 'among its custom headers' else coalesce('from ' || other.option, 'of Rowbell''s own') end),
      variadic array_remove(array[other.option, h.option], null))
     from rowbell.own_headers(settings) h
     join (select * from rowbell.own_headers(settings)
           union all select name, 'headers' from jsonb_object_keys(settings -> 'headers') name) other
       on lower(other.name collate "C") = lower(h.name collate "C")
      and (other.option, other.name) is distinct from (h.option, h.name)
    where h.option is not null;
end $$;

-- Raises an error unless a receiver could verify the signature that the settings describe.
create or replace function rowbell.signature_check(called text, settings jsonb) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  style   constant text := coalesce(settings ->> 'signature', 'standard');
  content constant text := settings ->> 'signature_content';
  prefix  constant text := settings ->> 'signature_prefix';
begin
  perform rowbell.own_headers_check(called, settings);
  perform rowbell.option_refuse(
      called, format('the standard signature is fixed: %s needs the signature body or timestamp', key), key)
     from unnest('{signature_content,signature_digest,signature_encoding,signature_prefix,
                   timestamp_format}'::text[]) key
    where style = 'standard' and settings ? key;
  perform rowbell.option_refuse(called, format('the signature secret signs nothing, so it has no %s', key), key)
     from unnest('{signature_content,signature_digest,signature_encoding}'::text[]) key
    where style = 'secret' and settings ? key;
  perform rowbell.option_refuse(called, p.problem, p.key) from (values
    ('signature', 'the signature secret needs signature_header, such as X-Gitlab-Token',
     style = 'secret' and not settings ? 'signature_header'),
    ('signature_prefix', 'signature_prefix has at most 100 printable ASCII characters, and no space at its start',
     prefix collate "C" !~ '^(?! )[ -~]{0,100}$'),
    ('signature_prefix', 'signature_prefix can have only the placeholders {timestamp} and {id}',
     regexp_replace(prefix, '[{](id|timestamp)[}]', '', 'g') ~ '[{}]'),
    ('signature_content', 'signature_content can have only the placeholders {body}, {timestamp} and {id}',
     regexp_replace(content, '[{](body|id|timestamp)[}]', '', 'g') ~ '[{}]'),
    ('signature_content', 'signature_content needs {body} once, and has at most 200 characters',
     cardinality(string_to_array(content, '{body}')) <> 2 or length(content) > 200),
    ('timestamp_format', 'timestamp_format needs timestamp_header, because webhook-timestamp always has seconds',
     settings ->> 'timestamp_format' <> 'seconds' and not settings ? 'timestamp_header'
       and style in ('body', 'secret') and (prefix ~ '[{]timestamp[}]') is not true),
    ('standard_headers', 'the standard signature would share webhook-signature with the signature timestamp: '
                         'name another header for that with signature_header',
     settings @> '{"standard_headers": true}' and style = 'timestamp' and not settings ? 'signature_header'),
    ('batch_size', 'type_header cannot be used with batch_size, because a batch can have events of several types',
     settings ?& '{type_header,batch_size}')
  ) as p (key, problem, applies) where p.applies;
end $$;
