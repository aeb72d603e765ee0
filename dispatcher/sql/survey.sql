-- The gauges of the whole installation (survey.h). Parameters: none. Rows: metric, first label, second label, value.
-- Locks: none.
-- Reads at most 10,000 rows of each state, and the first jobs of each subscription that has some
-- (schema/jobs/backlog.sql), and the state of each customer's endpoint (schema/jobs/trouble.sql).
with backlog as materialized (select t.*, rowbell.kind_label(t.kind) as lane from rowbell.trouble_rows(10000) t),
queues as materialized (select * from rowbell.own_queues()),
-- `is true` makes it a lookup in a hash. A join may go over all pairs.
queued as materialized (select * from backlog b where (b.id in (select q.id from queues q)) is true),
-- Customers' backlogs take no share of these counts.
leases as materialized (
  select j.subscription_id as id, count(*) as jobs, count(*) filter (where j.lease_until > now()) as running,
         extract(epoch from now() - min(j.lease_until))::bigint as ended_seconds
    from rowbell.first_jobs(array(select b.id from queued b where b.ready > 0), fewest => 100) j group by 1),
-- Only a fetch makes a worker's retries ready, so they must start a worker too.
retries as materialized (
  select w.subscription_id as id, count(*) as due
    from (select k.subscription_id from rowbell.jobs_waiting k
           where k.state = 'waiting' and k.run_at <= now() order by k.run_at limit 10000) w
   where (w.subscription_id in (select q.id from queues q)) is true group by 1)
-- Each of these gauges has a twin rowbell_own_..., in which customers' own trouble counts as 0.
select p.prefix || g.name as metric, b.lane, g.label,
       case g.name when 'oldest_due_age_seconds' then max(v.value) else sum(v.value) end::float8 as value
  from backlog b
 cross join (values ('rowbell_', true), ('rowbell_own_', false)) p (prefix, with_customers)
 cross join lateral (values ('backlog_jobs', 'ready', b.ready),
                            ('backlog_jobs', 'waiting', b.waiting),
                            ('backlog_jobs', 'held', b.held),
                            ('backlog_jobs', 'poisoned', b.poisoned),
                            ('oldest_due_age_seconds', null,
                             case when rowbell.takes_jobs(b.kind, b.health) then b.oldest_due_seconds end),
                            ('subscriptions_unhealthy', 'failing', (b.health = 'failing')::int),
                            ('subscriptions_unhealthy', 'disabled', (b.health = 'disabled')::int)) g(name, label, value)
 cross join lateral (select coalesce(case when p.with_customers or not b.of_customer then g.value end, 0)) v (value)
 group by p.prefix, g.name, b.lane, g.label
union all
select 'rowbell_backlog_due_jobs', b.lane, null,
       coalesce(sum(b.ready) filter (where rowbell.takes_jobs(b.kind, b.health)), 0)
  from backlog b group by b.lane
union all
select g.metric, q.name, g.label, greatest(g.value, 0)
  from queues q left join queued b using (id) left join leases l using (id) left join retries r using (id)
 cross join lateral (select greatest(b.ready, l.jobs) - coalesce(l.running, 0) + coalesce(r.due, 0),
                            b.health in ('paused', 'disabled')) as d (jobs, is_stopped)
 cross join lateral (values
   -- The counts have limits, so a queue that has an age has at least one job.
   ('rowbell_queue_jobs', 'ready',
    case when not d.is_stopped then greatest(d.jobs, (b.oldest_due_seconds > 0)::int) end),
   ('rowbell_queue_jobs', 'running', l.running),
   ('rowbell_queue_jobs', 'waiting', b.waiting - coalesce(r.due, 0)),
   ('rowbell_queue_jobs', 'held', b.held + case when d.is_stopped then d.jobs else 0 end),
   ('rowbell_queue_jobs', 'poisoned', b.poisoned),
   ('rowbell_queue_oldest_due_age_seconds', null,
    case when not d.is_stopped then greatest(b.oldest_due_seconds, l.ended_seconds) end)) g (metric, label, value)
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
