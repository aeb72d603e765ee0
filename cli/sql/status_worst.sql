-- The subscriptions that most need attention, as subscription_find.sql shows them.
-- Parameters:
--   @row_limit  or NULL
-- Rows: first the application's own that are unhealthy or late, then those with the most undelivered jobs. Locks: none.
select b.name, b.id, b.kind, h.state, b.health, h.types, h.scope, h.owner, h.url,
       b.ready as open, b.oldest_due_seconds as oldest_seconds, b.waiting, b.held, b.poisoned,
       h.stopped_at, b.failing_since, b.next_try_at, b.last_error, h.customer
  from (select k.*, k.ready + k.waiting + k.held + k.poisoned as undelivered,
               case when k.health <> 'ok' or k.poisoned > 0 or k.oldest_due_seconds > 60
                    then (select s.customer is not null from rowbell.subscriptions s where s.id = k.id)
               end as of_customer
          from rowbell.backlog_rows(100000, with_idle => true) k
         where rowbell.is_listed(k.kind, k.health, k.poisoned, k.oldest_due_seconds)
         order by of_customer, undelivered desc, k.name limit @row_limit::int) b
 cross join lateral (select k.state, k.types, k.scope, k.owner, k.customer, k.stopped_at, k.settings ->> 'url' as url
                       from rowbell.subscription_health k where k.id = b.id limit 1) h
 order by b.of_customer, b.undelivered desc, b.name;
