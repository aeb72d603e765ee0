-- A key names a timer of one role. If another role of its team has the same key, both probably mean one timer, which is
-- then doubled or missed. These functions say so. They change no timer and lock none.

-- Returns a warning if another role of the team has a timer with this key and stored scope, otherwise NULL. Unless
-- another role has the key, it costs one lookup. `leaving` is a timer that does not count.
create or replace function rowbell.timer_team_warning(role name, key text, scope text, leaving uuid default null)
returns text
language plpgsql stable set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off set jit = off as $$
#variable_conflict use_variable
begin
  perform from rowbell.timers t
    where t.key = key and coalesce(t.scope, '') = coalesce(scope, '') and t.owner <> role limit 1;
  if not found then
    return null;
  end if;
  -- Only timers_key has this order. With `=`, the planner might choose an index by the owner
  -- (docs/internals/decisions/0006).
  return (select format('role %I has its own %s %L (id %s), which stays and will fire', t.owner,
                        case when t.cron is null then 'timer' else 'schedule' end, key, t.id)
            from unnest(rowbell.team_of(role)) as m (name),
                 lateral (select t.id, t.owner, t.cron from rowbell.timers t
                           where t.key = key and coalesce(t.scope, '') = coalesce(scope, '')
                             and t.owner between m.name and m.name
                           order by t.owner limit 1) t
           where t.id is distinct from leaving limit 1);
end $$;

-- Raises a warning about a timer of another role, unless it is NULL.
create or replace function rowbell.timer_warn(called text, warning text) returns void
language plpgsql stable strict as $$
begin
  raise warning '%: %', called, warning
    using hint = 'That role or an operator can cancel it. To share timers, let all logins call as one role: '
                 'see docs/events/timers.md, "Several logins".';
end $$;

-- Warns if a key that a role has just set doubles one of its team. A serializable transaction does not look: its read
-- would make transactions fail that set other keys.
create or replace function rowbell.timer_warn_doubled(called text, role name, key text, scope text) returns void
language plpgsql stable as $$
begin
  if current_setting('transaction_isolation') <> 'serializable' then
    perform rowbell.timer_warn(called, rowbell.timer_team_warning(role, key, scope));
  end if;
end $$;
