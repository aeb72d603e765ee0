-- The gauges of the whole installation (survey.h). Parameters: none. Rows: metric, first label, second label, value.
-- Locks: none.
-- Reads at most 10,000 rows of each state, and the first jobs of each subscription that has some
-- (schema/jobs/backlog.sql).
select g.metric, l.lane, g.label, g.value::float8
  from rowbell.lane_backlog(10000) l
 cross join lateral (values ('rowbell_backlog_jobs', 'ready', l.ready),
                            ('rowbell_backlog_jobs', 'waiting', l.waiting),
                            ('rowbell_backlog_jobs', 'held', l.held),
                            ('rowbell_backlog_jobs', 'poisoned', l.poisoned),
                            ('rowbell_backlog_due_jobs', null, l.due),
                            ('rowbell_oldest_due_age_seconds', null, l.oldest_due_seconds),
                            ('rowbell_subscriptions_unhealthy', 'failing', l.failing),
                            ('rowbell_subscriptions_unhealthy', 'disabled', l.disabled)) g(metric, label, value)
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
select 'rowbell_inactive_slot_wal_bytes', null, null, coalesce(max(s.wal_bytes), 0) from rowbell.inactive_slots() s;
