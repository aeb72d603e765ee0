-- The data needed to send a test event.
-- Parameters:
--   @name
--   @scope  of the event; NULL for that of the subscription
-- One row or none: kind, settings, secrets as stored (JSON array, newest first; NULL where this login may not read
-- one), id and time of the event, whether this login may read all that a request needs, seal_id, the time in seconds
-- since 1970, source, a subject in the first table that it gets, the scopes of the event and the subscription, and
-- whether they exclude each other, the URL as it may be shown, and whether its owner is an operator.
-- The last columns say whether it has a template, and a customer.
-- Locks: none. Index: subscriptions_name_key.
select s.kind, rowbell.subscription_settings(s.name)::text as settings,
       (select json_agg(case when c.ends_at is null then ''
                             else 'until=' || extract(epoch from c.ends_at)::bigint || ';' end
                        || c.form)
          from rowbell.subscription_secrets(s.name) as c)::text as secrets,
       rowbell.event_id(now(), 0)::text as id,
       to_char(now() at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"') as at,
       has_column_privilege('rowbell.subscriptions', 'settings', 'select')
         or not (rowbell.subscription_settings(s.name) ?| (rowbell.secret_settings() || '{headers}')
                 or rowbell.subscription_settings(s.name) @> '{"secret_url": true}') as readable,
       s.seal_id, extract(epoch from now())::bigint as at_s, rowbell.source() as source,
       coalesce((select regexp_replace(t.type, '[.][^.]*$', '')
                   from rowbell.routes r join rowbell.event_types t on t.id = r.type_id
                  where r.subscription_id = s.id
                    and exists (select from unnest(s.types) p where rowbell.type_matches(p, t.type))
                  order by starts_with(t.type, 'rowbell.'), t.id limit 1),
                'rowbell') || '/rowbell-test' as subject,
       coalesce(g.scope, s.scope) as scope, s.scope as subscription_scope, g.scope not in (s.scope, '*') as is_foreign,
       rowbell.url_visible(rowbell.subscription_settings(s.name)) as url_visible,
       has_function_privilege(to_regrole(quote_ident(s.owner))::oid, 'rowbell.administer()', 'execute') as of_operator,
       rowbell.subscription_settings(s.name) ?| '{body,bodies}' as has_template, s.customer is not null as of_customer,
       array_to_string(s.types, ' ') as patterns
  from rowbell.subscriptions s
 cross join (select case @scope::text when '*' then '*' else rowbell.scope_of(@scope::text) end as scope) g
 where s.name = @name;
