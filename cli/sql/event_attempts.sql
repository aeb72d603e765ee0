-- Every request that was made for an event.
-- Parameters:
--   @seq
--   @subscription  or NULL
-- Rows: oldest first. Locks: none. Index: attempts_event.
select coalesce(s.name, '#' || a.subscription_id) as subscription, a.attempt, a.manual, a.started_at, a.class, a.status,
       round(a.total_ms::numeric, 1) as total_ms, a.peer,
       rowbell.attempt_code(a.code, a.class, a.status, a.error) as code, a.error, a.response_head
  from rowbell.attempts_of(@seq::bigint) a left join rowbell.subscriptions s on s.id = a.subscription_id
 where @subscription::text is null or s.name = @subscription
 order by a.started_at, a.subscription_id, a.attempt;
