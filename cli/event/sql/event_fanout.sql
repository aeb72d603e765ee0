-- Where an event went.
-- Parameters:
--   @seq
--   @subscription  or NULL
--   @row_limit     or NULL; the subscriptions whose job is not ready or delivered are chosen first
-- Rows: one for each subscription that got a job, with the job's present state.
-- `inferred` is true if no record proves that state.
-- Locks: none. Indexes: events_pkey, jobs_pkey, jobs_waiting_pkey, jobs_waiting_event, attempts_event.
with chosen as materialized (
  select f.id
    from rowbell.events e cross join unnest(e.fanout) as f (id)
   where e.seq = @seq::bigint
     and (@subscription::text is null or f.id = (select s.id from rowbell.subscriptions s where s.name = @subscription))
   -- A range with an order, so that only jobs_waiting_event can serve it (docs/internals/decisions/0006).
   order by f.id in (select w.subscription_id from rowbell.jobs_waiting w
                      where w.event_seq between @seq and @seq order by w.event_seq) desc, f.id
   limit @row_limit::int
),
kind as materialized (
  select (select y.type from rowbell.event_types y
           where y.id = (select v.type_id from rowbell.events v where v.seq = @seq))
         is not distinct from 'rowbell.test' as is_test
)
select coalesce(s.name, '#' || f.id) as subscription, s.kind,
       case when j.state is not null then j.state
            when s.id is null and not a.delivered then 'removed'
            when t.is_test and not a.delivered then case when a.attempts is null then 'ready' else 'cancelled' end
            else 'delivered' end as state,
       coalesce(j.attempts, a.attempts) as attempts, j.run_at, j.lease_until,
       case when j.state is not null then coalesce(j.last_class, a.last_class) end as last_class,
       why.reason as wait, why.until as wait_until,
       j.state is null and s.id is not null and not a.delivered and not t.is_test as inferred,
       case when s.id is null then 'the subscription was removed'
            when j.state is null and t.is_test then 'it is a test, which is tried once'
            when j.state is null and s.kind = 'sse' then 'the job is gone, and the stream keeps no attempts'
            when j.state is null and not a.delivered then 'the job is gone, but no successful attempt is on record'
            when j.state = 'poisoned' and j.last_class = 'condition' then 'the condition could not be evaluated'
              || coalesce(': ' || rowbell.condition_lacks(s.id, e.seq), '')
            when j.state = 'cancelled' and j.last_class = 'expired' then 'it expired before it was delivered'
            when j.last_class = 'erased' then 'the event was erased before it was delivered'
            else nullif(concat_ws('; ',
\ir wait_words.sql
              , case when j.state is not null and a.delivered then 'it was delivered before, and then queued again' end
            ), '')
       end as detail, s.customer
  from rowbell.events e cross join chosen f cross join kind t
  left join lateral (select k.id, k.name, k.kind, k.customer from rowbell.subscriptions k
                      where k.id = f.id limit 1) s on true
  left join lateral (select * from rowbell.job_states k
                      where k.subscription_id = f.id and k.event_seq = e.seq limit 1) j on true
  left join lateral rowbell.job_wait(f.id, e.seq) why on true
 cross join lateral (
   select max(k.attempt) as attempts, coalesce(bool_or(k.class = 'delivered'), false) as delivered,
          (array_agg(k.class order by k.attempt desc))[1] as last_class
     from rowbell.attempts_of(e.seq) k where k.subscription_id = f.id) a
 where e.seq = @seq
 order by f.id;
