-- Disabled subscriptions, and failing ones that have undelivered jobs.
-- Parameters:
--   @row_limit  or NULL
-- Rows: the longest outage first. Locks: none.
select b.name, b.health, b.failing_since, b.next_try_at, b.last_error,
       (select s.customer from rowbell.subscriptions s where s.id = b.id)
  from rowbell.backlog_rows(10000, with_idle => false) b
 where b.health in ('failing', 'disabled')
 order by b.failing_since, b.name limit @row_limit::int;
