-- Raises an error if the OAuth2 options of a webhook that has a token URL are wrong.
create or replace function rowbell.oauth_check(called text, settings jsonb) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  url constant text := settings ->> 'oauth_token_url';
begin
  perform rowbell.option_refuse(called, case
    when url ~ '^[^/]*//[^/?]*@' then
      'oauth_token_url has a user or a password: give them as oauth_client_id and oauth_client_secret'
    when rowbell.url_problem(url) is not null then 'oauth_token_url is not a valid URL: ' || rowbell.url_problem(url)
    when url ~* '^http:' and settings -> 'allow_http' is distinct from 'true' then
      'oauth_token_url is not https: allow it with the option allow_http' end, 'oauth_token_url');
  perform rowbell.option_refuse(called, 'oauth_token_url needs oauth_client_id and oauth_client_secret',
                                'oauth_token_url', 'oauth_client_id', 'oauth_client_secret')
    where not settings ?& '{oauth_client_id,oauth_client_secret}';
  perform rowbell.option_refuse(called, 'oauth_token_url cannot be used with an Authorization header, because the '
                                        'token is sent in it: remove one of them', 'oauth_token_url', 'headers')
     from jsonb_object_keys(settings -> 'headers') name where lower(name collate "C") = 'authorization';
  -- RFC 6749, appendix A.
  perform rowbell.option_refuse(called, key || ' must be 1 to 2048 printable ASCII characters', key)
     from unnest('{oauth_audience,oauth_client_id,oauth_scope}'::text[]) key
    where (settings ->> key) collate "C" !~ '^[ -~]+$' or length(settings ->> key) > 2048;
end $$;
