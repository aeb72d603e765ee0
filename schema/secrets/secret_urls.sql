-- A URL that is a secret (the option secret_url). It is kept like the values of headers: only dispatchers and the
-- schema's owner can read it. common/http/http_client.c hides it in what a receiver answers.

-- Checks that a change neither reveals a secret URL, nor replaces it with its shown form.
create or replace function rowbell.secret_url_problem(was jsonb, wanted jsonb, changes jsonb) returns text
language sql immutable
return case
  when was @> '{"secret_url": true}' and not wanted @> '{"secret_url": true}' and not changes ? 'url' then
    'without secret_url the stored URL would be shown: give the URL again'
  when (was @> '{"secret_url": true}' or wanted @> '{"secret_url": true}')
       and changes ->> 'url' = rowbell.url_visible(wanted || '{"secret_url": true}') then
    'the URL ends in /..., as a secret URL is shown: give the whole URL' end;
