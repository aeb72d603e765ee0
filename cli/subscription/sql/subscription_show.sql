-- One subscription in full. Shows only how its secrets are stored, and omits header values, which may be credentials.
-- Parameters:
--   @name
--   @internals  whether the settings include what Rowbell has derived from the joins of an index
-- One row or none. Locks: none. Index: subscriptions_name_key.
select h.name, h.id, h.kind, h.state, b.health, h.types, h.scope, h.condition::text, h.owner, h.ordered, h."coalesce",
       case when @internals::boolean then h.settings
            else h.settings - 'joined' - 'unindexed' - 'kept_columns' end as settings,
       h.created_at,
       (select string_agg(case when c.key_id is null then 'plain' else 'sealed under ' || c.key_id end
                          || coalesce(' until ' || to_char(c.ends_at at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS"Z"'),
                                      ''), ', ')
          from rowbell.subscription_secrets(h.name) as c) as signs_with,
       h.jobs_open as open, h.jobs_waiting as waiting, h.jobs_held as held, h.jobs_poisoned as poisoned,
       h.stopped_at, h.last_success_at, h.last_failure_at, h.failing_since, b.next_try_at, h.last_error,
       (select m.file from rowbell.managed m where m.subscription_id = h.id),
       (select s.left_at as left_file_at from rowbell.subscriptions s where s.id = h.id),
       h.customer, h.jobs_expired as expired,
       b.oldest_due_seconds as oldest_seconds
  from rowbell.subscription_health h join rowbell.subscription_backlog(10000) b on b.id = h.id
 where h.name = @name;
