-- The subscriptions that were added, changed or removed by the transactions that an earlier snapshot did not show:
-- those that were running then, however late they commit, and those that began later.
-- Parameters:
--   @snapshot  from subscription_snapshot.sql
--   @kinds
-- Rows: as in subscription_compare.sql. A removed subscription may be of any kind.
-- Locks: none. Index: subscription_writes_xact, subscriptions_pkey, subscription_state_pkey.
with written as materialized (select w.id from rowbell.subscriptions_written(@snapshot::pg_snapshot) w(id))
\ir subscription_row.sql
  from written w
 cross join lateral (select k.*, k.xmin from rowbell.subscriptions k where k.id = w.id limit 1) s
  left join lateral (select * from rowbell.subscription_state t where t.subscription_id = s.id limit 1) h on true
 where s.kind = any(@kinds::text[]) and not ((select rowbell.is_copy()) and rowbell.leaves_database(s.kind, s.settings))
union all
select w.id, null, null, null, null, null, null, null, null, null, null, null, null, null, null, null, null, null,
       null, null
  from written w
 where (select true from rowbell.subscriptions s where s.id = w.id) is null;
