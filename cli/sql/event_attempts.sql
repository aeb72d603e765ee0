-- Every request that was made for an event. $1 seq, $2 subscription or NULL.
-- Rows: oldest first. Locks: none. Index: attempts_event.
select coalesce(s.name, '#' || a.subscription_id) as subscription, a.attempt, a.manual, a.started_at, a.class, a.status,
       round(a.total_ms::numeric, 1) as total_ms, a.peer,
       rowbell.attempt_code(a.code, a.class, a.status, a.error) as code, a.error, a.response_head
  from rowbell.attempts_of($1::bigint) a left join rowbell.subscriptions s on s.id = a.subscription_id
 where $2::text is null or s.name = $2
 order by a.started_at, a.subscription_id, a.attempt;
