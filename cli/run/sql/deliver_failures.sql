-- What `rowbell deliver` has left: jobs that failed or were not tried, stopped trackers, and events whose
-- fan-out failed. Workers fetch their own jobs.
-- Rows: subscription (NULL for the events), how many, and the last error.
-- Locks: none. Index: none, it is for a test's database.
select s.name as subscription, count(*) as undelivered,
       coalesce(case when count(j.last_class) > 0 then coalesce(min(h.last_error), min(j.last_class)) end,
                'not tried: the receiver asked for a pause, or another dispatcher runs') as error
  from rowbell.job_states j join rowbell.subscriptions s on s.id = j.subscription_id
  left join rowbell.subscription_state h on h.subscription_id = s.id
 where s.kind not in ('worker', 'pull')
   and (j.state in ('ready', 'running') and s.state = 'active' or j.state <> 'cancelled' and j.last_class <> 'left')
 group by s.name
union all
select t.name, (select greatest(count(*), 1) from rowbell.due_roots d where d.subscription_id = t.id),
       format('type %s has stopped: %s', t.types[1], t.problem)
  from rowbell.tracker_states() t
 where t.state = 'stopped' and t.id in (select o.subscription_id from rowbell.object_types o)
union all
select null, count(*), min(e.last_error)
  from rowbell.events_set_aside a join rowbell.events e on e.seq = a.event_seq
having count(*) > 0
 order by 1;
