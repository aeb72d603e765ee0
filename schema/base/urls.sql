-- Returns what is wrong with the URL of a webhook or search engine, or NULL. Accepts only URLs that all parsers read the same way:
-- printable ASCII without backslash, user or fragment. The host is an address in standard form (192.0.2.1, [2001:db8::1]) or a name
-- that cannot be mistaken for one. common/http/http_target.c has the same rule in C; both are tested with tests/support/urls.h.
create or replace function rowbell.url_problem(url text) returns text
language plpgsql immutable set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  authority constant text := lower(substring(url collate "C" from '^[hH][tT][tT][pP][sS]?://([^/?]*)'));
  host      constant text := substring(authority from '^(\[[^]]*\]?|[^:]*)');
  port      constant text := substr(authority, length(host) + 1);   -- with its colon
begin
  return case
    when authority is null then 'it does not begin with https://'
    when octet_length(url) > 2048 then 'it may have at most 2048 characters'
    when authority ~ '@' then 'it has a user or a password; send them in an Authorization header instead'
    when url ~ '[ \t\r\n]' then 'it has a space or a line break; remove it, or write a space as %20'
    when url ~ '\\' then 'it has a backslash; write / instead, or %5C'
    when url ~ '#' then 'it has a fragment (#), which a server never gets; remove it'
    when host collate "C" !~ '^[!-~]*$' then 'its host has a character that is not ASCII; use its Punycode form (xn--)'
    when url collate "C" !~ '^[!-~]*$' then 'it has a character that is not printable ASCII; percent-encode it'
    when host = '' then 'it has no host name after https://'
    when authority in ('http:', 'https:') then 'it has https:// or http:// twice'
    when port !~ '^(:[1-9][0-9]{0,4})?$' or substring(port from '^:([0-9]{1,5})$')::int > 65535
      then 'its port is not a number from 1 to 65535'
    when host like '[%' then case
      when family(substring(host from '^\[([0-9a-f:.]+)\]$')::inet) is distinct from 6
        then '[ and ] must enclose an IPv6 address' end
    when host collate "C" !~ '^[a-z0-9._-]+$' then 'its host may have only letters, digits, dots, - and _'
    when host ~ '^((25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])(\.(?!$)|$)){4}$' then null
    when host ~ '(^|\.)([0-9]+|0x[0-9a-f]*)$' then 'its host reads as an address; write it as 192.0.2.1'
    when host ~ '^\.|\.\.|\.$' then 'its host begins or ends with a dot, or has two dots in a row'
    when host ~ '(^|\.)-|-(\.|$)' then 'a part of its host begins or ends with -'
    when length(host) > 253 or host ~ '[^.]{64}'
      then 'its host is longer than 253 characters, or has more than 63 between two dots' end;
exception
  when invalid_text_representation then
    return '[ and ] must enclose an IPv6 address';
end $$;

-- INTERNAL for everybody. The view subscription_health calls it with the reader's rights.
-- Returns the URL of a subscription as it may be shown. A secret one, even if malformed, ends after its host, in /...
create or replace function rowbell.url_visible(settings jsonb) returns text
language sql immutable parallel safe
return case when settings @> '{"secret_url": true}'
            then substring((settings ->> 'url') collate "C" from '^(?:[A-Za-z]+://)?[][A-Za-z0-9._:@-]*') || '/...'
            else settings ->> 'url' end collate "default";
