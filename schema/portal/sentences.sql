-- What a customer is told about a URL, a token server or another option, in the words of the page.

-- Says why an attempt had no access token. Both arguments are columns of rowbell.attempts.
create or replace function rowbell.token_sentence(token_status smallint, token_error text) returns text
language sql stable
return (select coalesce(words ->> token_error, words ->> 'refused')
               || coalesce(' It answered ' || token_status || '.', '')
          from jsonb_build_object(
    -- generated from common/rules/token_errors.def
    'invalid_client', 'Your token server refused the client ID or secret (invalid_client).',
    'invalid_request', 'Your token server refused the request (invalid_request). Check how the credentials are sent.',
    'invalid_grant', 'Your token server refused the credentials (invalid_grant).',
    'unauthorized_client', 'Your token server does not let this client use client credentials (unauthorized_client).',
    'unsupported_grant_type', 'Your token server does not support client credentials (unsupported_grant_type).',
    'invalid_scope', 'Your token server refused the scope (invalid_scope).',
    'invalid_target', 'Your token server refused the audience (invalid_target).',
    'access_denied', 'Your token server denied access (access_denied). Check the client, the scope and the audience.',
    'redirect', 'The token URL redirects. Redirects are not followed, so use the final URL.',
    'client_refused', 'Your token server refused the client. Check the client ID and secret.',
    'not_found', 'Your token server gives no tokens at this address. Check the token URL.',
    'rate_limited', 'Your token server has reached its rate limit, so we wait before we ask again.',
    'server_error', 'Your token server has a fault of its own. We will ask again.',
    'refused', 'Your token server refused the request. Check the OAuth2 settings.',
    'web_page', 'The token URL leads to a web page (HTML), and not to a token server. Check the URL.',
    'not_json', 'The answer of your token server is not valid JSON, or is larger than 64 KiB.',
    'no_token', 'The answer of your token server has no access token.',
    'bad_token', 'The access token is too long for a header, or has characters that a header cannot have.',
    'wrong_type', 'Your token server gave us a type of token that we cannot use. We need a Bearer token.',
    'dns', 'The host name of the token URL could not be looked up.',
    'dns_nxdomain', 'The host name of the token URL does not exist.',
    'egress_denied', 'We do not send to the address of the token URL. Use one on the public internet.',
    'connect', 'We could not connect to your token server.',
    'connection_refused', 'Your token server refused the connection.',
    'connection_closed', 'Your token server closed the connection without an answer.',
    'invalid_answer', 'The answer of your token server was not valid HTTP.',
    'tls', 'We could not make a secure (TLS) connection to your token server.',
    'certificate_expired', 'The certificate of your token server has expired.',
    'certificate_not_yet_valid', 'The certificate of your token server is not valid yet.',
    'certificate_wrong_name', 'The certificate of your token server is for another host name.',
    'certificate_untrusted', 'The certificate of your token server is not signed by a known authority.',
    'timeout', 'Your token server did not answer in time.',
    'all_refused', 'Your server refuses every token, so we seldom ask for one. A test or retry asks at once.'
    -- end
          ) as words);

-- Returns the page's name for a member of an endpoint, or NULL.
create or replace function rowbell.member_label(key text) returns text
language sql immutable
return '{"url": "endpoint URL", "batch_size": "batch size", "headers": "headers", "oauth_token_url": "token URL",
         "oauth_client_id": "client ID", "oauth_client_secret": "client secret", "oauth_scope": "scope",
         "oauth_audience": "audience", "oauth_credentials": "place of the credentials"}'::jsonb ->> key;

-- Says why the URL in the member `key` was refused. If its form is right, it would take credentials to another server.
create or replace function rowbell.url_sentence(key text, was jsonb, changes jsonb) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  headers      constant text := rowbell.headers_redirected(was, changes);
  keeps_secret constant boolean := was ? 'oauth_client_secret' and not changes ? 'oauth_client_secret'
                                   and changes -> 'oauth_token_url' is distinct from 'null';
begin
  return case
    when key = 'oauth_token_url' and changes ->> key ~ '^[^/]*//[^/?]*@'
      then 'The token URL has a user name or password. Enter them as the client ID and the client secret.'
    when changes ? key and rowbell.url_problem(changes ->> key) is not null
      then format('The %s is not valid: %s.', rowbell.member_label(key), rowbell.url_problem(changes ->> key))
    when key = 'url' and headers is not null
      then format('The new URL leads to another server, and your headers may hold credentials. Enter the headers '
                  'again, or remove them: %s.%s', headers,
                  case when keeps_secret then ' Also enter the client secret again.' end)
    when keeps_secret then case key
      when 'url' then 'The new URL leads to another server, which would get your tokens. Enter the client secret again.'
      else 'The token URL has changed. Enter the client secret again, to confirm that it may be sent there.' end
    when was ? 'client_key'
      then 'This endpoint has a client certificate, so only our support can point it to another server.' end;
end $$;

-- Says why rowbell.subscription_checked has refused changes of the settings `was`. `blamed` has the options that its
-- error names (rowbell.option_refuse). Returns NULL if the page has no words of its own for the error.
create or replace function rowbell.refusal_sentence(was jsonb, changes jsonb, blamed text[]) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  key    constant text := blamed[1];
  label  constant text := rowbell.member_label(key);
  -- The stored headers have passed the checks, so only those that are added can be to blame.
  wanted constant jsonb := jsonb_strip_nulls(coalesce(was, '{}') || changes)
                           || jsonb_strip_nulls(jsonb_build_object('headers', changes -> 'add_headers'));
begin
  return case
    when blamed in ('{url}', '{oauth_token_url}') then rowbell.url_sentence(key, was, changes)
    when blamed = '{url,signature}' then 'Requests carry your secret, so the endpoint URL must begin with https://.'
    when blamed = '{url,secret}'
      then 'The new URL leads to another server, which must not get the present secret. Send allow_new_secret too, '
           'and the answer has a new one.'
    when blamed = '{ca,client_certificate}'
      then 'This endpoint has its own certificates, so its URL must begin with https://.'
    when blamed = '{oauth_token_url,headers}'
      then 'OAuth2 sends its token in the Authorization header. Remove your own header of that name, or the token URL.'
    when key = 'headers' and blamed[2] like '%header'
      then format('We set the header %s ourselves. Remove it from your headers.', wanted ->> blamed[2])
    when blamed = '{headers,fixed_headers}' then (
      select format('We set the header %s ourselves. Remove it from your headers.', min(fixed))
        from jsonb_object_keys(wanted -> 'fixed_headers') fixed, jsonb_object_keys(wanted -> 'headers') own
       where lower(fixed collate "C") = lower(own collate "C"))
    when blamed = '{fixed_headers}' then 'OAuth2 is not available: we set the Authorization header ourselves.'
    when key = 'batch_size' and wanted ? 'type_header' then 'Batches are not available: each request names its type.'
    when key = 'oauth_token_url' then format('With a token URL, we also need the %s.', (
      select string_agg(rowbell.member_label(part), ' and the ' order by part) from unnest(blamed) as part
       where not wanted ? part))
    when blamed[2] = 'oauth_token_url'
      then format('The %s is used only for OAuth2. Enter a token URL too, or leave the OAuth2 fields empty.', label)
    when key = 'secret' then 'The client secret must have 1 to 8,192 bytes, besides spaces at its ends.'
    when key in ('oauth_client_id', 'oauth_scope', 'oauth_audience')
      then format('The %s must have 1 to 2,048 characters, all of them printable ASCII.', label)
    when key = 'headers' then rowbell.option_problem(
      'The headers are not valid', rowbell.option_rules() -> 'webhook' -> key, wanted -> key) || '.'
    when label is not null
      then rowbell.option_problem('The ' || label, rowbell.option_rules() -> 'webhook' -> key, wanted -> key) || '.'
  end;
end $$;
