-- The checks of rowbell.doctor for events, jobs and subscriptions.

-- What to do about jobs that their condition poisoned. Without --matching, a requeue would send them although they may not match.
-- The usual problem is `$.vip` for `$.vip == true`. It is corrected only if the member has been a boolean, as an earlier delivery shows.
create or replace function rowbell.condition_remedy(subscription int) returns rowbell.remedy
language sql stable set search_path = pg_catalog, pg_temp
begin atomic
  select case when s.kind = 'webhook' and h.last_success_at is not null and s.condition::text ~ '^[$]([.]"[A-Za-z0-9_]+")+$'
              then rowbell.remedy_of(
                subscription => s.name, options => jsonb_build_object('condition', s.condition::text || ' == true'), variant => 'member', quote => c.quote,
                -- A comparison always has a result, unless it lacks a row value.
                command => array_remove(array['job', 'requeue', case when rowbell.condition_may_read_values(s.condition) then '--matching' end,
                                              '--subscription', s.name, '--class', 'condition'], null))
              when rowbell.values_columns(s) <> '{}' and exists (select from rowbell.values_tables(s) p where p.include is not null)
                or exists (select from rowbell.objects_closed(s))
              then rowbell.remedy_of(command => c.list, shared => c.requeue, variant => 'values')
              else rowbell.remedy_of(command => c.list, shared => c.requeue, variant => 'condition', quote => c.quote) end
    from rowbell.subscriptions s
    left join rowbell.subscription_state h on h.subscription_id = s.id
   cross join lateral (
     select left(s.condition::text, 200) as quote, array['job', 'list', '--subscription', s.name, '--state', 'poisoned', '--class', 'condition'] as list,
            array['job', 'requeue', '--matching', '--subscription', '{names}', '--class', 'condition'] as requeue) c
   where s.id = subscription;
end;

-- Whether a subscription's last error was a 401 or 403 for one of its newest undelivered jobs.
create or replace function rowbell.refuses_credentials(subscription int, last_error text) returns boolean
language sql stable strict set search_path = pg_catalog, pg_temp
return exists (
  select from (select w.event_seq from rowbell.jobs_waiting w
                where w.subscription_id = subscription order by w.event_seq desc limit 10) j
   -- offset 0: to plan a join, PostgreSQL would read the pruned end of the index.
   cross join lateral (select * from rowbell.attempts_stored k
                        where k.event_seq = j.event_seq and k.subscription_id = subscription offset 0) a
   where a.error = last_error and a.status in (401, 403));

-- Subscriptions whose jobs are not being delivered. The last columns are for rowbell.doctor_merged: the detail of equal findings
-- is the sum of `jobs`, followed by `shared_detail`. of_customer is as in rowbell.trouble_rows.
-- A webhook is tested first, so the remedy changes nothing while the cause remains. A broker is not: its address is usually private,
-- so the test would fail in a shell without the dispatchers' settings.
create or replace function rowbell.doctor_jobs()
returns table (problem text, kind text, name text, detail text, remedy rowbell.remedy, jobs bigint, shared_detail text,
               of_customer boolean)
language sql stable set search_path = pg_catalog, pg_temp
begin atomic
  with backlog as materialized (
    select b.*, 'since ' || date_trunc('second', b.failing_since) || coalesce(', last error: ' || b.last_error, '') as outage,
           case when b.kind = 'webhook' then b.name end as test
      from rowbell.trouble_rows(100000) b
  )
  select 'failing', 'subscription', b.name,
         format('%s; %s undelivered, next try at %s', b.outage, b.ready + b.waiting, date_trunc('second', b.next_try_at)),
         rowbell.remedy_of(test => b.test, command => array['job', 'requeue', '--subscription', b.name, '--state', 'waiting'],
                           shared => array['job', 'requeue', '--subscription', '{names}', '--state', 'waiting'], mend => '{job,requeue,--state,waiting}',
                           variant => case when not b.of_customer and b.kind = 'webhook'
                                            and rowbell.refuses_credentials(b.id, b.last_error)
                                           then 'credentials' else '' end),
         b.ready + b.waiting, concat(' undelivered', ', last error: ' || b.last_error), b.of_customer
    from backlog b where b.next_try_at is not null
  union all
  select 'failing', 'subscription', b.name, format('%s; %s undelivered', b.outage, b.ready + b.waiting + b.held),
         rowbell.remedy_of(command => array['subscription', 'show', b.name], variant => 'pull'),
         b.ready + b.waiting + b.held, concat(' undelivered', ', last error: ' || b.last_error), b.of_customer
    from backlog b where b.kind = 'pull' and b.health = 'failing'
  union all
  select 'backlog', 'jobs', b.name, format('%s s old, %s ready', b.oldest_due_seconds, b.ready),
         rowbell.remedy_of(command => array['subscription', 'show', b.name],
                           variant => case when b.kind in ('worker', 'broker', 'builder', 'tracker')
                                           then rowbell.kind_label(b.kind) else '' end),
         b.ready, ' ready, late by over a minute', b.of_customer
    from backlog b where rowbell.takes_jobs(b.kind, b.health) and b.oldest_due_seconds > 60
  union all
  select 'waits for its rate', 'subscription', b.name, format('%s jobs are ready', b.ready),
         rowbell.remedy_of(command => array['subscription', 'show', b.name]), b.ready, ' jobs are ready', false
    from backlog b
   where b.kind = 'worker' and b.health = 'ok' and rowbell.permits_are_used(b.id)
     and b.ready > (select greatest(60 * (s.settings -> 'rate')::float8, 1) from rowbell.subscriptions s where s.id = b.id)
  union all
  select 'customer has paused', 'subscription', b.name, b.held || ' jobs are held, some for over a week',
         rowbell.remedy_of(command => array['subscription', 'show', b.name]), b.held, ' jobs are held, some for over a week', true
    from backlog b where b.health = 'paused' and b.held > 0 and b.of_customer and b.oldest_at < now() - interval '7 days'
  union all
  select 'keeps old events', 'subscription', b.name,
         format('%s undelivered, the oldest from %s', b.ready + b.waiting + b.held + b.poisoned, date_trunc('second', b.oldest_at)),
         rowbell.remedy_of(command => array['subscription', 'show', b.name],
                           variant => case when rowbell.kind_label(b.kind) = 'objects' then 'objects'
                                           when (select s.left_at is not null from rowbell.subscriptions s
                                                  where s.id = b.id) then 'left' else '' end),
         b.ready + b.waiting + b.held + b.poisoned, ' undelivered, some older than the retention', false
    from backlog b where b.beyond_retention is not null
  union all
  select 'many customers fail', null, 'endpoints',
         format('%s of %s customers are failing or late; %s others had a delivery in the last ten minutes', o.stuck, o.customers, o.delivering),
         rowbell.remedy_of(command => '{attempt,errors}'), null, null, false
    from rowbell.customers_outage((select jsonb_object_agg(b.id, b.stuck_since) from backlog b)) o where o.is_outage
  union all
  select 'disabled', 'subscription', b.name, coalesce(b.last_error, ''),
         rowbell.remedy_of(test => b.test, command => array['subscription', 'resume', b.name], mend => '{subscription,resume,--test}'), null, coalesce(b.last_error, ''),
         b.of_customer
    from backlog b where b.health = 'disabled' and not (select s.condition_aside from rowbell.subscriptions s where s.id = b.id)
  union all
  select 'poisoned', 'jobs', b.name, (b.poisoned_by_class ->> 'condition') || ': condition',
         case when not b.of_customer then rowbell.condition_remedy(b.id) end,
         (b.poisoned_by_class ->> 'condition')::bigint, ': condition', b.of_customer
    from backlog b where b.poisoned_by_class ? 'condition'
  union all
  select 'poisoned', 'jobs', b.name, c.jobs || ': ' || c.class || coalesce('; failing ' || b.outage, ''),
         rowbell.remedy_of(
           test => b.test,
           command => case when f.may_doubt then array['job', 'list', '--subscription', b.name, '--state', 'poisoned']
                           else array['job', 'requeue', '--subscription', b.name] || f.flags end,
           shared => case when not f.may_doubt then array['job', 'requeue', '--subscription', '{names}'] || f.flags end,
           variant => case when f.may_doubt then 'doubt'
                           when c.class = 'egress_denied' then
                             (select case when s.customer is null then 'egress' else 'customer egress' end
                                from rowbell.subscriptions s where s.id = b.id)
                           when c.class = 'http_4xx' and rowbell.refuses_credentials(b.id, b.last_error)
                             then 'credentials'
                           when c.class in ('http_4xx', 'rejected') then 'rejected' else '' end),
         c.jobs::bigint, ': ' || c.class, b.of_customer
    from backlog b cross join jsonb_each_text(b.poisoned_by_class - 'condition') c(class, jobs)
   -- Without a class, the command also selects the jobs that their condition poisoned.
   cross join lateral (select case when c.class <> 'unknown' and c.class ~ '^[a-z0-9_]+$' then array['--class', c.class] else '{--matching}' end,
                              exists (select from rowbell.built_types() o where o.subscription_id = b.id and o.settings ? 'scope_node')
                      ) as f (flags, may_doubt);
end;

-- Events that are not being fanned out.
create or replace function rowbell.doctor_events() returns setof rowbell.finding
language sql stable set search_path = pg_catalog, pg_temp
begin atomic
  with backlog as materialized (select * from rowbell.event_backlog(100000))
  select 'backlog', null, 'events', round(b.oldest_due_seconds) || ' s old, ' || b.pending || ' waiting',
         rowbell.process_remedy('logs', 'rowbell-relay', variant => 'events')
    from backlog b where b.oldest_due_seconds > 60
  union all
  select 'poisoned', null, 'events', b.poisoned || ' could not be fanned out',
         rowbell.remedy_of(command => '{event,requeue,--all}', variant => 'events', quote => ' The first error: ' ||
           (select e.last_error from rowbell.events e
             where e.seq = (select a.event_seq from rowbell.events_set_aside a where a.retry_at is null order by a.event_seq limit 1)))
    from backlog b where b.poisoned > 0;
end;

-- Whether Redis refused INFO or WAIT at a subscription's latest deliveries. Their attempts began up to a batch's
-- deadline before last_success_at. Index: attempts_time.
create or replace function rowbell.replicas_are_unknown(subscription int) returns boolean
language sql stable set search_path = pg_catalog, pg_temp set enable_seqscan = off set enable_bitmapscan = on
set jit = off
return exists (
  select from rowbell.subscription_state h
   cross join lateral (select from rowbell.attempts_stored a
                        where a.started_at between h.last_success_at - interval '15 s'
                                               and h.last_success_at + interval '1 s'
                          and a.subscription_id + 0 = subscription   -- + 0 keeps the planner from attempts_event
                          and a.code = 'replicas_unknown' limit 1) a
   where h.subscription_id = subscription);

-- Subscriptions whose configuration needs a decision.
create or replace function rowbell.doctor_subscriptions() returns setof rowbell.finding
language sql stable set search_path = pg_catalog, pg_temp
begin atomic
  select 'condition put aside', 'subscription', s.name,
         coalesce(rowbell.condition_problem(s.condition), 'it was too slow') || ': ' || left(s.condition::text, 200),
         rowbell.remedy_of(command => array['subscription', 'show', s.name])
    from rowbell.subscriptions s where s.condition_aside
  union all
  select 'backfill is stuck', 'subscription', s.name, coalesce(b.error, 'no dispatcher does the housekeeping'),
         rowbell.remedy_of(command => array['backfill', 'status', s.name])
    from rowbell.backfills b join rowbell.subscriptions s on s.id = b.subscription_id
   where not b.paused and (b.error is not null or b.due_at < now() - interval '5 minutes')
  union all
  select 'replicas are unknown', 'subscription', s.name, 'Redis refuses INFO or WAIT',
         rowbell.remedy_of(command => array['subscription', 'show', s.name])
    from rowbell.subscriptions s
   where case when s.kind = 'broker' and s.settings ->> 'url' ~* '^redis' and not s.settings ? 'wait_replicas'
              then rowbell.replicas_are_unknown(s.id) end
  union all
  select 'secret has blanks', 'subscription', s.name,
         'a space, line end or byte order mark at its start or end is part of the secret, so a receiver without it rejects each signature',
         rowbell.remedy_of(command => array['subscription', 'rotate-secret', s.name])
    from rowbell.subscriptions s where s.kind = 'webhook' and starts_with(s.secrets[1], 'plain:') and s.secrets[1] !~ '^plain:[!-~]+$'
     and rowbell.secret_read(s.secrets[1]) <> s.secrets[1]
  union all
  select 'no owner', u.kind, u.name, 'it is from before there were owners, so no application can use or change it',
         rowbell.remedy_of(command => array['migrate', '--owner', a.role])
    from rowbell.unowned() u cross join (select (rowbell.applications())[1]::text as role) a
   where a.role is not null and u.keeper = 'rowbell_owner'   -- with --no-roles the keeper is a login, which may want them
  union all
  select 'index cannot work', 'subscription', s.name, f.problem, rowbell.remedy_of(command => array['index', 'status', s.name])
    from rowbell.subscriptions s cross join rowbell.published_tables() p
   cross join lateral (select rowbell.index_unusable(p, s.settings, array(select m from rowbell.managed m where m.published_id is not null)) as problem) f
   where s.kind = 'index' and p.relation is not null and cardinality(p.key) > 0 and f.problem is not null
     and exists (select from rowbell.event_types t join rowbell.routes r on r.type_id = t.id
                  where t.published_id = p.id and r.subscription_id = s.id and not r.joined
                 offset 0)   -- a join would read the routes of all subscriptions
  union all
  select 'index cannot work', 'subscription', s.name, format('the tables named %s have schema_scope, so they are not indexed', n.name),
         rowbell.remedy_of(command => array['index', 'status', s.name])
    from rowbell.subscriptions s cross join rowbell.shared_names_matching(s.types) n where s.kind = 'index' and n.by_name
  union all
  select 'object type cannot work', 'type', b.name, b.problem, rowbell.remedy_of(command => '{plan}')
    from (select r.name, rowbell.compute_breakage(o) as problem
            from rowbell.object_types o cross join rowbell.object_head(o) r
           where o.settings ? 'computed' and rowbell.object_any_problem(o) is null offset 0) b
   where b.problem is not null
  union all
  select distinct 'join has no index', 'type', r.name,
         format('its changes read all of table %s, with about %s rows', m.relation::regclass, s.rows),
         rowbell.remedy_of(sql => replace(m.statement, 'index on', 'index concurrently on'))
    from rowbell.object_types o cross join rowbell.object_head(o) r
   cross join rowbell.join_missing_indexes(rowbell.published_named(o.source ->> 'from'), rowbell.object_tree(o.settings)) m
   cross join lateral (select sum(greatest(c.reltuples::bigint, pg_stat_get_live_tuples(c.oid))) as rows
                         from rowbell.table_tree(m.relation) as part join pg_class c on c.oid = part
                        where c.relkind <> 'p') s
   where s.rows >= 5000 and not o.source ? 'of' and (m.is_read or o.source ? 'track')
  union all
  select 'example contradicts its type', 'type', r.name, detail,
         rowbell.remedy_of(command => array['type', 'show', r.name])
    from rowbell.object_types o cross join rowbell.object_head(o) r cross join rowbell.object_contradictions(o) as detail
   where detail is not null
  union all
  select 'object is too large', 'type', c.type,
         format('the event of %s lacks %s, because an object may have only %s bytes', c.subject,
                array_to_string(c.omitted, ', '), rowbell.object_most_bytes()),
         rowbell.remedy_of(command => array['event', 'show', c.seq::text])
    from rowbell.objects_cut() c
  union all
  select 'index is not read', 'subscription', s.name, denied,
         rowbell.remedy_of(command => array['index', 'status', s.name])
    from rowbell.subscriptions s cross join rowbell.dispatchers_denied(rowbell.subscription_tables_read(s)) as denied
   where s.kind = 'index' and denied is not null
     and exists (select from rowbell.dispatcher_logins() d where not d.is_guess)
  union all
  (select distinct on (f.subscription, f.relation) 'index is not read', 'subscription', f.subscription,
          concat(f.problem, '. To trust it, ' || rowbell.compose_trust_advice(f.untrusted)),
          rowbell.remedy_of(command => array['index', 'status', f.subscription])
     from rowbell.unread_indexes() f order by f.subscription, f.relation, f.untrusted nulls first);
end;
