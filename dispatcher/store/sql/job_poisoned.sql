-- Raises one alert for each subscription whose jobs job_finish has just poisoned.
-- Parameters:
--   @subscription_ids
--   @seqs
--   @attempts
-- Rows: one for each such subscription. Locks: none but its event. Index: jobs_waiting_pkey, events_pkey.
select rowbell.jobs_alert_poisoned(e.subscription_id, max(w.last_class), array_agg(w.event_seq))
  from unnest(@subscription_ids::int[], @seqs::bigint[], @attempts::smallint[]) e(subscription_id, event_seq, attempt)
 cross join lateral (select * from rowbell.jobs_waiting k
                      where k.subscription_id = e.subscription_id and k.event_seq = e.event_seq limit 1) w
 where w.attempts = e.attempt and w.state = 'poisoned'
 group by e.subscription_id;
