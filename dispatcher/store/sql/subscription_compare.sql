-- Compares some shards' subscriptions with those that the caller knows, and returns the new, changed and removed ones.
-- Parameters:
--   @known_ids
--   @known_versions
--   @kinds
--   @shards
-- Rows: id, name, kind, state, ordered, settings, secrets (JSON array), version, milliseconds that its endpoint still
-- asked to be left alone, milliseconds since it fails (-1: it does not), milliseconds since its last attempt ended (-1:
-- none), seal_id, the installation's id, owner, scope, order_by_scope, a hash of its customer (0: none), whether it
-- is a broker of an operator, a broker's types, its url_key.sql; name is NULL when the subscription is gone.
-- Locks: none. Index: none; subscriptions is read whole.
\ir subscription_row.sql
  from rowbell.subscriptions s
  left join lateral (select * from rowbell.subscription_state t where t.subscription_id = s.id limit 1) h on true
 where s.kind = any(@kinds::text[]) and s.id % :SHARD_COUNT = any (@shards::int[])
   and not ((select rowbell.is_copy()) and rowbell.leaves_database(s.kind, s.settings))
   -- The subqueries hide the size of the arrays, so the planner always hashes them.
   and ((s.id, s.xmin::text) not in (select k.id, coalesce(k.version, '')
                                       from unnest((select @known_ids::int[]), (select @known_versions::text[]))
                                            k(id, version))
        -- SQS without a key depends on its owner's rights, which change without a new version.
        or s.kind = 'broker' and s.settings ->> 'url' ilike 'http%' and not s.settings ? 'user')
union all
select gone.id, null, null, null, null, null, null, null, null, null, null, null, null, null, null, null, null, null,
       null, null
  from (select unnest(@known_ids::int[]) except select s.id from rowbell.subscriptions s) gone(id);
