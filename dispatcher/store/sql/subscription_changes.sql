-- Subscriptions that are new, changed or gone since the caller last looked.
-- Parameters:
--   @known_ids
--   @known_versions
--   @kinds
-- Rows: id, name, kind, state, ordered, settings, secrets (JSON array), version, milliseconds that its endpoint still
-- asked to be left alone, milliseconds since it fails (-1: it does not), milliseconds since its last attempt ended (-1:
-- none), seal_id, the installation's id, owner, scope, order_by_scope; name is NULL when the subscription is gone.
-- Locks: none. Index: none; subscriptions is small and read whole.
select s.id, s.name, s.kind, s.state, s.ordered, s.settings::text, to_json(s.secrets)::text, s.xmin::text,
       greatest(0, ceil(extract(epoch from h.not_before - now()) * 1000))::bigint,
       coalesce((extract(epoch from now() - h.failing_since) * 1000)::bigint, -1),
       coalesce((extract(epoch from now() - greatest(h.last_success_at, h.last_failure_at)) * 1000)::bigint, -1),
       s.seal_id::text, (select i.id from rowbell.installation i limit 1), s.owner,
       -- Only topics need the text. An application could choose one that has no UTF-8 form, and fail this statement.
       case when s.kind = 'broker' then s.scope when s.scope is not null then '' end, s.order_by_scope
  from rowbell.subscriptions s
  left join lateral (select * from rowbell.subscription_state t where t.subscription_id = s.id limit 1) h on true
 where s.kind = any(@kinds::text[])
   -- The subqueries hide the size of the arrays, so the planner always hashes them.
   and (s.id, s.xmin::text) not in (select k.id, coalesce(k.version, '')
                                      from unnest((select @known_ids::int[]), (select @known_versions::text[]))
                                           k(id, version))
union all
select gone.id, null, null, null, null, null, null, null, null, null, null, null, null, null, null, null
  from (select unnest(@known_ids::int[]) except select s.id from rowbell.subscriptions s) gone(id);
