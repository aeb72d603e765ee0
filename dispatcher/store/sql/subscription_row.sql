-- The columns of subscription_compare and subscription_changes, from a subscription `s` and its state `h`.
select s.id, s.name, s.kind, s.state, s.ordered, s.settings::text, to_json(s.secrets)::text, s.xmin::text,
       greatest(0, ceil(extract(epoch from h.not_before - now()) * 1000))::bigint,
       coalesce((extract(epoch from now() - h.failing_since) * 1000)::bigint, -1),
       coalesce((extract(epoch from now() - greatest(h.last_success_at, h.last_failure_at)) * 1000)::bigint, -1),
       s.seal_id::text, (select i.id from rowbell.installation i limit 1), s.owner,
       -- Only topics need the text. An application could choose one that has no UTF-8 form, and fail this statement.
       case when s.kind = 'broker' then s.scope when s.scope is not null then '' end, s.order_by_scope,
       -- The same three columns name a customer in rowbell.customer_key.
       case when s.customer is null then 0
            else hashtextextended(array[s.owner::text, s.customer, s.scope]::text, 0) end,
       -- As rowbell.is_operator, which a dispatcher may not call.
       s.kind = 'broker'
         and has_function_privilege(to_regrole(quote_ident(s.owner))::oid, 'rowbell.administer()', 'execute') is true,
       case when s.kind = 'broker' then array_to_string(s.types, ' ') end,
\ir url_key.sql
