-- Failing and disabled subscriptions. Rows: the longest outage first. Locks: none.
select b.name, b.health, b.failing_since, b.next_try_at, b.last_error
  from rowbell.subscription_backlog(10000) b
 where b.health in ('failing', 'disabled')
 order by b.failing_since, b.name;
