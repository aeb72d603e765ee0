-- Raises one alert for each subscription whose jobs job_finish has just poisoned.
-- A job whose event is itself an alert raises no alert.
-- Parameters: $1 int[] subscription, $2 bigint[] seq, $3 smallint[] attempt. Rows: one for each alert.
-- Locks: none but its event. Index: jobs_waiting_pkey, events_pkey.
select rowbell.alert('rowbell.job.poisoned', 'subscription/' || p.name,
                     jsonb_build_object('subscription', p.name, 'jobs', p.jobs, 'class', p.class,
                                        'seqs', to_jsonb(p.seqs[1:20])))
  from (select s.name, count(*) as jobs, max(w.last_class) as class, array_agg(w.event_seq order by w.event_seq) as seqs
          from unnest($1::int[], $2::bigint[], $3::smallint[]) e(subscription_id, event_seq, attempt)
         cross join lateral (select * from rowbell.jobs_waiting k
                              where k.subscription_id = e.subscription_id and k.event_seq = e.event_seq limit 1) w
         cross join lateral (select x.name from rowbell.subscriptions x where x.id = e.subscription_id limit 1) s
         where w.attempts = e.attempt and w.state = 'poisoned'
           and (select starts_with(t.type, 'rowbell.') from rowbell.event_types t
                 where t.id = (select v.type_id from rowbell.events v where v.seq = e.event_seq)) is not true
         group by s.name) p;
