-- The errors that a customer is told (RFC 9457). Their texts never name a role, a table or an address of ours.

-- Ends a request with a problem, unless `detail` is NULL. rowbell.portal_request catches it.
create or replace function rowbell.portal_refuse(
  code text, detail text, field text default '', retry_after text default '')
returns void
language plpgsql strict set search_path = pg_catalog, pg_temp as $$
begin
  raise exception '%', detail using errcode = 'RBP00', hint = code, column = field, detail = retry_after;
end $$;

-- Returns the document of a problem.
create or replace function rowbell.portal_problem(code text, detail text, field text default null) returns jsonb
language sql stable
return (select jsonb_build_object('type', 'about:blank', 'title', p.title, 'status', p.status, 'code', code,
                                  'detail', detail, 'field', nullif(field, ''))
          from (values (400, 'Bad Request', '{malformed}'::text[]),
                       (401, 'Unauthorized', '{invalid_token}'),
                       (403, 'Forbidden', '{read_only,not_offered,not_allowed}'),
                       (404, 'Not Found', '{not_found}'),
                       (409, 'Conflict', '{conflict,too_many_endpoints}'),
                       (422, 'Unprocessable Content', '{invalid,key_reused}'),
                       (429, 'Too Many Requests', '{rate_limited}')) as p (status, title, codes)
         where code = any (p.codes));
