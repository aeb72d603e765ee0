-- Lets stopped trackers try again at once, because their problem may be fixed.
-- Rows: one for each. Locks: their ticks. Index: none, it is for a test's database.
select rowbell.retry_job(s.name, t.tick_seq)
  from rowbell.trackers t join rowbell.subscriptions s on s.id = t.subscription_id and s.state = 'active'
  join rowbell.job_states j on (j.subscription_id, j.event_seq, j.state) = (s.id, t.tick_seq, 'waiting')
 where t.problem is not null;
