-- The subscriptions with their health and open work (rowbell.subscription_backlog explains the columns).
-- Parameters:
--   @customer  only the endpoints of this customer; NULL for all subscriptions
--   @all       also the builders and trackers that have no problem
-- Rows: one each, by name; counts are lower bounds once a state has 100,000 jobs. Locks: none.
select b.name, b.id, b.kind, h.state, b.health, h.types, h.scope, h.owner, h.url,
       b.ready as open, b.oldest_due_seconds as oldest_seconds, b.waiting, b.held, b.poisoned,
       h.stopped_at, b.failing_since, b.next_try_at, b.last_error, h.customer
  from rowbell.subscription_backlog(100000) b
 cross join lateral (select k.state, k.types, k.scope, k.owner, k.customer, k.stopped_at, k.settings ->> 'url' as url
                       from rowbell.subscription_health k where k.id = b.id limit 1) h
 where (@customer::text is null or h.customer = @customer)
   and (@all::boolean or rowbell.is_listed(b.kind, b.health, b.poisoned, b.oldest_due_seconds))
 order by b.name;
