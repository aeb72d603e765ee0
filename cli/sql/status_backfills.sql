-- The backfills under way. Rows: one for each table that has not ended, failing ones first; at most 100. Locks: none.
select s.name as subscription, p.table_name as "table", p.state, p.sent, p.skipped, p.rows_read, p.rows_expected,
       p.updated_at, p.detail
  from rowbell.backfills b join rowbell.subscriptions s on s.id = b.subscription_id
 cross join rowbell.backfill_progress(s.id) p
 where p.state not in ('done', 'cancelled')
 order by array_position('{failing,running,paused,queued}', p.state), s.name, p.table_name limit 100;
