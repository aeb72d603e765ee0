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
  -- Only timers_key has this order. With `=`, the planner might choose an index by the owner (docs/decisions/0006).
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
                 'see docs/timers.md, "Several logins".';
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

-- Returns the findings of rowbell.doctor about keys under which two roles of a team record the same type: one for
-- schedules and one for timers. Of the timers that are no schedules, it reads the next 100,000.
create or replace function rowbell.doctor_team_keys()
returns table (problem text, subject text, detail text, remedy text, advice text)
language sql stable set search_path = pg_catalog, pg_temp
begin atomic
  with keyed as (
    select 'schedule' as kind, t.key, t.scope, t.type, t.owner from rowbell.timers t where t.cron is not null
    union all
    select 'timer', t.key, t.scope, t.type, t.owner
      from (select t.key, t.scope, t.type, t.owner, t.cron from rowbell.timers t order by t.due_second limit 100000) t
     where t.cron is null and t.key is not null),
  shared as materialized (
    select k.kind, k.key, k.scope, array_agg(k.owner) as owners
      from keyed k group by k.kind, k.key, k.scope, k.type having count(*) > 1),
  teams as materialized (
    select o.owner, rowbell.team_of(o.owner) as roles from (select distinct unnest(s.owners) as owner from shared s) o),
  doubled as (
    select s.kind, format('%L%s of %s', s.key, ' in scope ' || quote_literal(s.scope),
                          array_to_string((array_agg(quote_ident(t.owner) order by t.owner))[1:3], ' and ')) as words
      from shared s cross join unnest(s.owners) as o (owner) join teams t on t.owner = o.owner
     where t.roles && s.owners group by s.kind, s.key, s.scope, s.owners)
  select 'set by two roles', d.kind || 's',
         format('%s will fire twice, such as %s', count(*),
                array_to_string((array_agg(d.words order by d.words))[1:5], ', ')),
         format('rowbell %s list', d.kind),
         'Cancel one of each, or give it another name if both are meant: see docs/timers.md, "Several logins".'
    from doubled d group by d.kind;
end;
