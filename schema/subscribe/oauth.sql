-- Returns what is wrong with the OAuth2 options of a webhook, or NULL.
create or replace function rowbell.oauth_problem(settings jsonb) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  url constant text := settings ->> 'oauth_token_url';
begin
  if url is null then
    return null;
  end if;
  return case
    when url ~ '^[^/]*//[^/?]*@' then
      'oauth_token_url has a user or a password: give them as oauth_client_id and oauth_client_secret'
    when rowbell.url_problem(url) is not null then 'oauth_token_url is not a valid URL: ' || rowbell.url_problem(url)
    when url ~* '^http:' and settings -> 'allow_http' is distinct from 'true' then
      'oauth_token_url is not https: allow it with the option allow_http'
    when not settings ?& '{oauth_client_id,oauth_client_secret}' then
      'oauth_token_url needs oauth_client_id and oauth_client_secret'
    when exists (select from jsonb_object_keys(settings -> 'headers') name
                  where lower(name collate "C") = 'authorization') then
      'oauth_token_url cannot be used with an Authorization header, because the token is sent in it: remove one of them'
    -- RFC 6749, appendix A.
    else (select min(key) || ' must be 1 to 2048 printable ASCII characters'
            from unnest('{oauth_client_id,oauth_scope,oauth_audience}'::text[]) key
           where (settings ->> key) collate "C" !~ '^[ -~]+$' or length(settings ->> key) > 2048) end;
end $$;
