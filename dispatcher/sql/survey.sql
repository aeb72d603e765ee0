-- The gauges of the whole installation (survey.h). Parameters: none. Rows: metric, first label, second label, value.
-- Locks: none.
-- Reads at most 10,000 rows of each state, and the first jobs of each subscription that has some
-- (schema/jobs/backlog.sql), and the state of each customer's endpoint (schema/jobs/trouble.sql).
with backlog as materialized (select t.*, rowbell.kind_lane(t.kind) as lane from rowbell.trouble_rows(10000) t)
-- Each of these gauges has a twin rowbell_own_..., in which customers' own trouble counts as 0.
select p.prefix || g.name as metric, b.lane, g.label,
       case g.name when 'oldest_due_age_seconds' then max(v.value) else sum(v.value) end::float8 as value
  from backlog b
 cross join (values ('rowbell_', true), ('rowbell_own_', false)) p (prefix, with_customers)
 cross join lateral (values ('backlog_jobs', 'ready', b.ready),
                            ('backlog_jobs', 'waiting', b.waiting),
                            ('backlog_jobs', 'held', b.held),
                            ('backlog_jobs', 'poisoned', b.poisoned),
                            ('oldest_due_age_seconds', null, case b.health when 'ok' then b.oldest_due_seconds end),
                            ('subscriptions_unhealthy', 'failing', (b.health = 'failing')::int),
                            ('subscriptions_unhealthy', 'disabled', (b.health = 'disabled')::int)) g(name, label, value)
 cross join lateral (select coalesce(case when p.with_customers or not b.of_customer then g.value end, 0)) v (value)
 group by p.prefix, g.name, b.lane, g.label
union all
select 'rowbell_backlog_due_jobs', b.lane, null, coalesce(sum(b.ready) filter (where b.health = 'ok'), 0)
  from backlog b group by b.lane
union all
select g.metric, g.label, null, g.value
  from rowbell.customers_outage((select jsonb_object_agg(b.id, b.stuck_since) from backlog b)) o
 cross join lateral (values ('rowbell_customers', 'all', o.customers),
                            ('rowbell_customers', 'stuck', o.stuck),
                            ('rowbell_customers', 'delivering', o.delivering),
                            ('rowbell_customers_outage', null, o.is_outage::int)) g(metric, label, value)
union all
-- The limit bounds the series. Customers' endpoints come last, so that they cannot hide the others.
(select 'rowbell_beyond_retention_seconds', b.name, null, ceil(extract(epoch from b.beyond_retention))
   from backlog b where b.beyond_retention is not null order by b.of_customer, b.oldest_at, b.id limit 10)
union all
select g.metric, g.label, null, g.value
  from rowbell.event_backlog(10000) e
 cross join lateral (values ('rowbell_backlog_events', 'pending', e.pending),
                            ('rowbell_backlog_events', 'retrying', e.retrying),
                            ('rowbell_backlog_events', 'poisoned', e.poisoned),
                            ('rowbell_oldest_due_age_seconds', 'outbox',
                             greatest(e.oldest_due_seconds, 0))) g(metric, label, value)
union all
select g.metric, t.state, null, g.value
  from (select s.state, count(p.state) as tables, sum(greatest(p.rows_expected - p.rows_read, 0)) as rows_left
          from unnest('{queued,running,paused,failing}'::text[]) as s (state)
          left join (rowbell.backfills b cross join rowbell.backfill_progress(b.subscription_id) p) on p.state = s.state
         group by s.state) t
 cross join lateral (values ('rowbell_backfill_tables', t.tables),
                            ('rowbell_backfill_remaining_rows', t.rows_left)) g(metric, value)
union all
select 'rowbell_oldest_transaction_age_seconds', null, null, greatest(extract(epoch from now() - min(t.since)), 0)
  from (select o.since from rowbell.old_snapshots() o
        union all
        select p.prepared from pg_prepared_xacts p where p.database = current_database()) t
union all
select 'rowbell_failover_timestamp_seconds', f.loss, null, extract(epoch from f.noticed_at)
  from rowbell.failovers_latest() f
union all
select 'rowbell_stream_off', null, null, (t.state = 'off')::int from rowbell.streams t
union all
select 'rowbell_inactive_slot_wal_bytes', null, null, coalesce(max(s.wal_bytes), 0) from rowbell.inactive_slots() s;
