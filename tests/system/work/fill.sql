-- The database of test_statements.c. It has ten units of events; unit(n) is the last seq of the nth unit.
--
--   unit 1        past its retention             unit 8    poisoned events
--   unit 2        see history.sql                unit 9    requeued events
--   units 3 to 7  fanned out, most with jobs     unit 10   pending events
create function units(first int, last int) returns setof bigint language sql
  as 'select generate_series(public.unit(first - 1) + 1, public.unit(last))';

create table posts (id int primary key, tenant text, title text);
insert into posts select i, i % 100, 'title' from units(1, 3) i;
select rowbell.publish('posts', scope => 'tenant');

-- Subscription 1 is the stream. These are 2 to 8. Subscription 0 was removed.
select rowbell.add_webhook(name, 'https://w.example/', '{posts.*}',
  all_scopes => true) from unnest('{busy,ordered,paused,retrying,resumed}'::text[]) name;
select rowbell.add_index('search', '{posts.*}', null, '{"target": "postgres"}');
select rowbell.add_worker('worker', '{posts.*}');
update rowbell.subscriptions set ordered = (name = 'ordered'), "coalesce" = false;
update rowbell.subscriptions set settings = settings || '{"expire_after_ms": 60000}' where name = 'retrying';
update rowbell.subscriptions set state = 'paused', scope = '1' where name = 'paused';
insert into rowbell.subscriptions (name, kind, types, scope)
  select 'tenant' || i, 'webhook', '{posts.*}', 'tenant' || i from generate_series(1, unit(1) / 10) i;
update rowbell.subscriptions set customer = name, secrets = '{plain:secret}' where name = 'tenant1';
insert into rowbell.subscription_state (subscription_id) select id from rowbell.subscriptions on conflict do nothing;
-- 50 cancelled jobs keep the order mark below the dead jobs.
insert into rowbell.jobs_waiting select 3, generate_series(unit(1) - 49, unit(1)), 'cancelled';
update rowbell.subscription_state
   set order_mark = unit(1) - 49, order_parked = array(select generate_series(unit(1) - 49, unit(1))), order_top = unit(2), order_sample = unit(10)
 where subscription_id = 3;

truncate rowbell.events, rowbell.jobs restart identity;   -- the first build of the index
insert into rowbell.events (occurred_at, xact, type_id, scope, key, op, subject, fanned_out_at, fanout, retry_at, poisoned_at)
  select at, '1', (select id from rowbell.event_types where type = 'posts.update'), i % 10, i, 'update', 'posts/' || i,
         case when n <= 7 and n <> 2 then at end, case when n <= 7 then '{1,2}'::int[] end,
         case when n in (8, 9) then at end, case when n = 8 then at end
    from generate_series(1, 10) n, units(n, n) i, lateral (select now() - case n when 1 then interval '40 d' else '1 h' end as at) a;
update rowbell.events set fanout = array(select id from rowbell.subscriptions) where seq = unit(7);   -- one for all
insert into rowbell.pruning (passed_seq) values (100);
insert into rowbell.events_set_aside select i, 'posts/' || i, case when i > unit(8) then now() - interval '1 h' end from units(8, 9) i;

insert into rowbell.jobs select s, i from generate_series(1, 4) s, units(2, 3) i;
insert into rowbell.jobs select s, i from unnest('{0,8}'::int[]) s, units(3, 3) i;
insert into rowbell.jobs (subscription_id, event_seq, lease_token)
  select id, unit(6) + id, 2 from rowbell.subscriptions where id > 8;
update rowbell.jobs set lease_until = now() + interval '1 d', lease_token = 2, attempts = 1
 where subscription_id = 2 and event_seq between unit(2) + 1 and unit(2) + 20;

-- A retry's due time is its seq, in milliseconds.
insert into rowbell.jobs_waiting (subscription_id, event_seq, state, run_at, subject)
  select id, i, state, case when state = 'waiting' then timestamptz 'epoch' + i * interval '1 ms' end, case id when 3 then 'posts/' || i end
    from (values (5, 2, 3, 'waiting'), (4, 4, 4, 'waiting'), (6, 2, 2, 'held'), (6, 3, 3, 'poisoned'), (6, 4, 4, 'held'),
                 (3, 4, 4, 'poisoned'), (1, 5, 5, 'held'), (8, 6, 6, 'poisoned')) v(id, first, last, state), units(first, last) i;
-- Blocked jobs: 100 behind a poisoned job, and 20 that have lost their predecessor.
insert into rowbell.jobs_waiting (subscription_id, event_seq, state, blocked, subject)
  select 3, unit(5) + i, 'held', true, 'posts/' || unit(4) - 100 + i from generate_series(1, 120) i;

insert into rowbell.attempts_stored (subscription_id, event_seq, attempt, started_at, class)
  select 2, seq, 1, occurred_at, 'delivered' from rowbell.events where seq <= unit(3);
delete from rowbell.stream_log;
insert into rowbell.stream_log (stream_id, position, prev, event_seq, scope, name, key, op, appended_at)
  select 1, seq, seq - 1, seq, case when seq between 2 and 31 then 'team' || chr(31) else '' end || seq % 100, 'posts', key, op, occurred_at
    from rowbell.events where seq <= unit(3);
insert into rowbell.stream_log (stream_id, position, prev, event_seq, name, op)
  values (1, 1e12, unit(3), unit(3), 'posts', 'update');   -- pruning stops at the newest milestone
insert into rowbell.search (subscription_id, name, key, document, content, event_seq)
  select 7, 'posts', i, '{}', '', unit(10) from units(1, 1) i;
insert into rowbell.index_walks (subscription_id, name, phase, mark, mark_xact, after_key)
  values (7, 'posts', 'rows', unit(10), '1', unit(2));
-- A backfill in the middle of its table.
select rowbell.backfill('busy');
update rowbell.index_walks w set phase = 'rows', mark = unit(10), version_mark = unit(10), after_key = unit(2), shape = rowbell.backfill_shape(s, p)
  from rowbell.subscriptions s, rowbell.published_tables() p where s.name = 'busy' and w.subscription_id = s.id;
-- Most backlogs have had their alert. Thousands of alerts that a case rolls back would be in the way of later cases.
insert into rowbell.backlog_alerts select 'subscription/' || name from rowbell.subscriptions where id > 100;
-- Timers: a unit that is due in one scope, a unit that is due with a scope for each, and a unit for later.
select rowbell.declare_type('due');
insert into rowbell.timers (planned_at, due_at, owner, scope, key, type, subject, data)
  select at, at, current_user, case n when 1 then 'one' else 'tenant' || i end, i, 'due', i, '{}'
    from generate_series(1, 3) n, units(n, n) i,
         lateral (select case n when 3 then timestamptz '3000-01-01Z' + i * interval '1 s' else timestamptz '2000-01-01Z' + n * interval '1 s' end as at) a;
-- The portal: a unit of links and of requests that have expired, and one of each that has not.
insert into rowbell.portal_links (token_digest, owner, customer, scope, types, columns, rights, options, expires_at)
  select int8send(i), current_user, i, i, '{*}', '{}', 'view', '{}', now() + n * interval '1 year' - interval '18 months'
    from generate_series(1, 2) n, units(n, n) i;
insert into rowbell.portal_requests (customer_key, idempotency_key, made_at, request_digest)
  select customer, '', expires_at, '' from rowbell.portal_links;
-- Objects, in one large transaction: unit 5 begins with the changes of 10 orders, and of the lines of 10 others.
create table orders (id int primary key, tenant text);
create table lines (order_id int references orders, place int, primary key (order_id, place));
insert into orders select i, i % 10 from units(5, 5) i;
insert into lines select id, 1 from orders;
select rowbell.publish_table('orders', '{"scope": "tenant", "include": ["id"], "net": true}'), rowbell.publish('lines'),
       rowbell.declare_type('order'), rowbell.set_type_source('order', '{"from": "orders", "join": ["lines.place"]}');
update rowbell.object_types set after_seq = 0;
update rowbell.events e set type_id = t.id, subject = left(t.type, -7) || '/' || e.key, fanout = array[builder()]
  from rowbell.event_types t
 where e.seq = any (seqs(4)) and t.type = case when e.seq <= unit(4) + 10 then 'orders.update' else 'lines.update' end;
insert into rowbell.steps select xact, subject, scope, seq, op, true from rowbell.events where seq between unit(4) and unit(5);
insert into rowbell.objects_made select '1', builder(), type_id, 'update ' || i, i, i from rowbell.object_types, units(6, 6) i;
insert into rowbell.jobs select builder(), unnest(seqs(4));
-- The builder has read the events that follow its jobs, in steps that cases.sql bounds too.
insert into rowbell.noted_ranges select (lines_way()).id, int8multirange(int8range(unit(4), max(seq) + 1)), '{}', '1' from rowbell.events;
update rowbell.subscription_state set order_mark = unit(4), order_top = unit(4) where subscription_id = builder();
