-- The checks of rowbell.doctor for events, jobs and subscriptions.
-- Applications choose the names of subscriptions, and operators paste remedies into a shell. A constraint limits those names to letters,
-- digits and ._- so they need no quoting.

-- The command that sends jobs again. A webhook is tested first, so the command changes nothing while the cause remains.
-- A broker is not: its address is usually private, so the test would fail in a shell without the dispatchers' settings.
create or replace function rowbell.requeue_command(name text, kind text, flags text) returns text
language sql stable set search_path = pg_catalog, pg_temp
return concat_ws(' ', case when kind = 'webhook' then 'rowbell subscription test ' || name || ' &&' end,
                 'rowbell job requeue --subscription', name, flags);

-- What to do about jobs that their condition poisoned. Without --matching, a requeue would send them although they may not match.
-- The usual mistake is `$.vip` for `$.vip == true`. It is corrected only if the member has been a boolean, as an earlier delivery shows,
-- and only if the path has no character that is special inside a shell's single quotes.
create or replace function rowbell.condition_remedy(subscription int) returns table (remedy text, advice text, shared_remedy text)
language sql stable set search_path = pg_catalog, pg_temp
begin atomic
  select case when c.bare_member then format('rowbell subscription set %s --condition ''%s == true'' && %s', s.name, s.condition, c.requeue)
              else format('rowbell job list --subscription %s --state poisoned --class condition', s.name) end,
         case when c.bare_member then c.no_result || 'This command skips every event in which that member is not true.'
              when rowbell.values_columns(s) <> '{}' and exists (select from rowbell.values_tables(s) p where p.include is not null) then
                format('The condition had no result for these events; `rowbell job show` says if a row value was missing, and why. '
                       'Once that or the condition is mended, `%s` sends those that match. If the values are lost, '
                       '`rowbell job cancel` gives the jobs up, and `rowbell backfill start` sends the rows that match now.', c.matching)
              else c.no_result || format('Correct it with `rowbell subscription set`, and then run `%s`.', c.matching) end,
         case when not c.bare_member then c.matching end
    from rowbell.subscriptions s
    left join rowbell.subscription_state h on h.subscription_id = s.id
   cross join lateral (
     select s.kind = 'webhook' and h.last_success_at is not null and s.condition::text ~ '^[$]([.]"[A-Za-z0-9_]+")+$' as bare_member,
            format('The condition %s had no result for these events. ', left(s.condition::text, 200)) as no_result,
            'rowbell job requeue --matching --subscription {names} --class condition' as matching,
            -- A comparison always has a result, unless it lacks a row value.
            format('rowbell job requeue %s--subscription %s --class condition',
                   case when rowbell.condition_may_read_values(s.condition) then '--matching ' end, s.name) as requeue) c
   where s.id = subscription;
end;

-- Subscriptions whose jobs are not being delivered. The last three columns are for rowbell.doctor_merged:
--   jobs, shared_detail  the detail of equal findings is the sum of the first, followed by the second
--   shared_remedy        their remedy, with {names} for their subscriptions. It tests no receiver, since one that is down would stop
--                        the others. NULL: see rowbell.remedy_merged
create or replace function rowbell.doctor_jobs()
returns table (problem text, subject text, detail text, remedy text, advice text, jobs bigint, shared_detail text, shared_remedy text)
language sql stable set search_path = pg_catalog, pg_temp
begin atomic
  with backlog as materialized (
    select b.*, 'since ' || date_trunc('second', b.failing_since) || coalesce(', last error: ' || b.last_error, '') as outage
      from rowbell.backlog_rows(100000, with_idle => false) b
  )
  select 'failing', 'subscription ' || b.name,
         format('%s; %s undelivered, next try at %s', b.outage, b.ready + b.waiting, date_trunc('second', b.next_try_at)),
         rowbell.requeue_command(b.name, b.kind, '--state waiting'), null,
         b.ready + b.waiting, concat(' undelivered', ', last error: ' || b.last_error), rowbell.requeue_command('{names}', null, '--state waiting')
    from backlog b where b.next_try_at is not null
  union all
  select 'backlog', 'jobs of ' || b.name, format('%s s old, %s ready', b.oldest_due_seconds, b.ready), 'rowbell subscription show ' || b.name,
         case when b.kind = 'worker' then 'Start its workers, or more of them.'
              when b.kind = 'broker' then 'If the dispatchers have --lanes, it must include broker. One subject gets one message at a time.'
              else 'Check its rate and max_in_flight, and the speed of its receiver. If many subscriptions are late, start more dispatchers.' end,
         b.ready, ' ready, late by over a minute', null
    from backlog b where b.health = 'ok' and b.oldest_due_seconds > 60
  union all
  select 'customer has paused', 'subscription ' || b.name, b.held || ' jobs are held, some for over a week',
         'rowbell subscription show ' || b.name, null, b.held, ' jobs are held, some for over a week', null
    from backlog b
   where b.health = 'paused' and b.held > 0 and (select s.customer from rowbell.subscriptions s where s.id = b.id) is not null
     and (select e.occurred_at from rowbell.events e
           where e.seq = (select w.event_seq from rowbell.jobs_waiting w where w.subscription_id = b.id and w.state = 'held'
                           order by w.event_seq limit 1) limit 1) < now() - interval '7 days'
  union all
  select 'disabled', 'subscription ' || b.name, coalesce(b.last_error, ''),
         case when b.kind = 'webhook' then format('rowbell subscription test %s && ', b.name) else '' end || 'rowbell subscription resume ' || b.name,
         null, null, coalesce(b.last_error, ''), null
    from backlog b where b.health = 'disabled' and not (select s.condition_aside from rowbell.subscriptions s where s.id = b.id)
  union all
  select 'poisoned', 'jobs of ' || b.name, (b.poisoned_by_class ->> 'condition') || ': condition', r.remedy, r.advice,
         (b.poisoned_by_class ->> 'condition')::bigint, ': condition', r.shared_remedy
    from backlog b cross join rowbell.condition_remedy(b.id) r where b.poisoned_by_class ? 'condition'
  union all
  select 'poisoned', 'jobs of ' || b.name, c.jobs || ': ' || c.class || coalesce('; failing ' || b.outage, ''),
         rowbell.requeue_command(b.name, b.kind, flags),
         case when c.class = 'egress_denied' then
                'The address is private or reserved. First correct the URL, or add the address to ROWBELL_ALLOW_EGRESS of the dispatchers '
                'and of this shell.'
              when c.class = 'http_4xx' and b.last_error ~ 'answered 40[13]' then
                'The receiver refuses the signature or the credentials. First give it the right secret; '
                '`rowbell subscription rotate-secret` makes a new one or takes the receiver''s.'
              when c.class in ('http_4xx', 'rejected') then
                'These jobs were rejected. First fix the cause that `rowbell attempt list --subscription {name}` shows.'
              else 'These jobs have used up their attempts.' end,
         c.jobs::bigint, ': ' || c.class, rowbell.requeue_command('{names}', null, flags)
    from backlog b cross join jsonb_each_text(b.poisoned_by_class - 'condition') c(class, jobs)
   -- Without a class, the command also selects the jobs that their condition poisoned.
   cross join coalesce('--class ' || substring(nullif(c.class, 'unknown'), '^[a-z0-9_]+$'), '--matching') as flags;
end;

-- Events that are not being fanned out.
create or replace function rowbell.doctor_events() returns table (problem text, subject text, detail text, remedy text, advice text)
language sql stable set search_path = pg_catalog, pg_temp
begin atomic
  with backlog as materialized (select * from rowbell.event_backlog(100000))
  select 'backlog', 'events', round(b.oldest_due_seconds) || ' s old, ' || b.pending || ' waiting',
         'sudo journalctl --unit ''rowbell-relay@*'' --lines 50', 'The relays are stopped, blocked or too few. Their logs say which.'
    from backlog b where b.oldest_due_seconds > 60
  union all
  select 'poisoned', 'events', b.poisoned::text, 'rowbell event requeue --all',
         'First fix the cause, or skip an event with `rowbell event cancel`.' || coalesce(' The first error: ' ||
           (select e.last_error from rowbell.events e
             where e.seq = (select a.event_seq from rowbell.events_set_aside a where a.retry_at is null order by a.event_seq limit 1)), '')
    from backlog b where b.poisoned > 0;
end;

-- Subscriptions whose configuration needs a decision.
create or replace function rowbell.doctor_subscriptions() returns table (problem text, subject text, detail text, remedy text)
language sql stable set search_path = pg_catalog, pg_temp
begin atomic
  select 'condition put aside', 'subscription ' || s.name,
         coalesce(rowbell.condition_problem(s.condition), 'it was too slow') || ': ' || left(s.condition::text, 200),
         'rowbell subscription show ' || s.name
    from rowbell.subscriptions s where s.condition_aside
  union all
  select 'backfill is stuck', 'subscription ' || s.name, coalesce(b.error, 'no dispatcher does the housekeeping'),
         'rowbell backfill status ' || s.name
    from rowbell.backfills b join rowbell.subscriptions s on s.id = b.subscription_id
   where not b.paused and (b.error is not null or b.due_at < now() - interval '5 minutes')
  union all
  select 'secret has blanks', 'subscription ' || s.name,
         'a space, line end or byte order mark at its start or end is part of the secret, so a receiver without it rejects each signature',
         'rowbell subscription rotate-secret ' || s.name
    from rowbell.subscriptions s where s.kind = 'webhook' and starts_with(s.secrets[1], 'plain:') and s.secrets[1] !~ '^plain:[!-~]+$'
     and rowbell.secret_read(s.secrets[1]) <> s.secrets[1]
  union all
  select 'no owner', u.kind || ' ' || u.name, 'it is from before there were owners, so no application can use or change it',
         'rowbell migrate --owner ' || case when a.role ~ '^[a-z0-9_]+$' then a.role else '''' || replace(a.role, '''', '''\''''') || '''' end
    from rowbell.unowned() u cross join (select (rowbell.applications())[1]::text as role) a
   where a.role is not null and u.keeper = 'rowbell_owner'   -- with --no-roles the keeper is a login, which may want them
  union all
  select 'index cannot work', 'subscription ' || s.name, f.fault, 'rowbell index status ' || s.name
    from rowbell.subscriptions s cross join rowbell.published_tables() p
   cross join lateral (select rowbell.index_unusable(p, s.settings) as fault) f
   where s.kind = 'index' and p.relation is not null and cardinality(p.key) > 0 and f.fault is not null
     and exists (select from rowbell.event_types t join rowbell.routes r on r.type_id = t.id
                  where t.published_id = p.id and r.subscription_id = s.id and not r.joined
                 offset 0)   -- a join would read the routes of all subscriptions
  union all
  select 'index cannot work', 'subscription ' || s.name, format('the tables named %s have schema_scope, so they are not indexed', n.name),
         'rowbell index status ' || s.name
    from rowbell.subscriptions s cross join rowbell.shared_names_matching(s.types) n where s.kind = 'index' and n.by_name
  union all
  select 'index mapping', 'subscription ' || s.name, format('table %s: %s', w.name, w.warning), 'rowbell index rebuild ' || s.name
    from rowbell.index_walks w join rowbell.subscriptions s on s.id = w.subscription_id join rowbell.published p on p.name = w.name
   where s.kind = 'index' and w.warning is not null
     and exists (select from rowbell.event_types t join rowbell.routes r on r.type_id = t.id where t.published_id = p.id and r.subscription_id = s.id)
  union all
  (select distinct on (f.subscription, f.relation) 'index is not read', 'subscription ' || f.subscription, f.fault,
          'rowbell index status ' || f.subscription
     from rowbell.index_faults() f order by f.subscription, f.relation, f.untrusted nulls first);
end;
