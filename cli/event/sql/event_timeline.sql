-- The steps from the application's write to an event's deliveries.
-- Parameters:
--   @seq
--   @subscription  or NULL for the first ten; those whose job waits are chosen first
-- Rows: the event's own steps, and then those of each subscription, with its first attempt and its last 20.
-- `seconds` is a step's length, and `total` the time from the write to its end. An open step ends now.
-- Locks: none. Indexes: events_pkey, jobs_pkey, jobs_waiting_pkey, jobs_waiting_event, attempts_event.
with event as materialized (
  select e.*, rowbell.event_time(e) as written_at, rowbell.event_cause(e.seq) as cause,
         -- An object that is born with its jobs has the start of its transaction in fanned_out_at.
         case when e.fanned_out_at is not null then greatest(e.fanned_out_at, e.occurred_at) end as queued_at
    from rowbell.events e where e.seq = @seq::bigint),
-- What the application wrote. The change of an object event may be pruned.
origin as materialized (
  select coalesce(e.cause, e.seq) as seq, e.written_at, e.written_at < e.occurred_at as is_built,
         case when c.seq <> e.seq then greatest(c.fanned_out_at, e.written_at) end as relayed_at,
         concat_ws(' ', (select t.type from rowbell.event_types t where t.id = c.type_id), c.subject) as what,
         b.id as builder_id, b.name as builder, b.kind
    from event e
    left join lateral (select * from rowbell.events k where k.seq = coalesce(e.cause, e.seq) limit 1) c on true
    left join lateral (
      select s.id, s.name, s.kind from rowbell.subscriptions s
       where s.id = (select o.subscription_id from rowbell.object_types o where o.type_id = e.type_id)
       limit 1) b on true),
chosen as materialized (
  select f.id, coalesce(s.name, '#' || f.id) as name, s.kind,
         case s.kind when 'worker' then 'until a worker fetched it' when 'pull' then 'until its customer polled'
                     else 'until a dispatcher took it' end as taken
    from (select f.id from event e cross join unnest(e.fanout) as f (id)
           where @subscription::text is null
              or f.id = (select s.id from rowbell.subscriptions s where s.name = @subscription)
           -- A range with an order, as in event_fanout.sql.
           order by f.id in (select w.subscription_id from rowbell.jobs_waiting w
                              where w.event_seq between @seq and @seq order by w.event_seq) desc, f.id
           limit 10) f
    left join lateral (select k.name, k.kind from rowbell.subscriptions k where k.id = f.id limit 1) s on true),
tried as materialized (
  select a.*, lag(a.ended_at) over tries as free_at, lag(a.class) over tries as former_class,
         lag(a.code) over tries as former_code, row_number() over tries as place,
         count(*) over (partition by a.subscription_id) as tries
    from (select k.subscription_id, k.attempt, k.manual, k.started_at, k.class, k.status, k.code,
                 k.started_at + coalesce(k.total_ms, 0) * interval '1 millisecond' as ended_at
            from rowbell.attempts_of(@seq) k where k.subscription_id = any (array(select s.id from chosen s))) a
  window tries as (partition by a.subscription_id order by a.started_at, a.attempt)),
steps (track, place, began_at, ended_at, step, subscription, event, detail) as (
  select 0, 1::bigint, o.written_at, o.written_at, 'write', null, o.seq, nullif(o.what, '') from origin o
  union all
  select 0, 2, o.written_at, o.relayed_at, 'relay', null, o.seq, 'until its commit and a relay''s pass'
    from origin o where o.relayed_at is not null
  union all
  select 0, 3, coalesce(o.relayed_at, o.written_at), e.occurred_at, 'builder', o.builder, e.seq,
         concat('until the object ', case o.kind when 'tracker' then 'had settled and ' end, 'was built',
                (select '; failed attempts: ' || nullif(count(*), 0) from rowbell.attempts_of(o.seq) a
                  where a.subscription_id = o.builder_id and a.class <> 'delivered'))
    from origin o, event e where o.is_built
  union all
  select 0, 4, e.occurred_at, coalesce(e.queued_at, e.poisoned_at), 'relay', null, e.seq,
         concat(case when e.queued_at is not null and o.is_built then 'until a relay''s pass'
                     when e.queued_at is not null then 'until its commit and a relay''s pass'
                     when e.poisoned_at is not null then 'until it was poisoned'
                     else 'it waits for a relay' end, '; failed passes: ' || nullif(e.fanout_attempts, 0))
    from origin o, event e where not o.is_built or e.queued_at is distinct from e.occurred_at
  union all
  select s.id, 2 * a.place + v.place, v.began_at, v.ended_at, v.step, s.name, e.seq, v.detail
    from event e, chosen s join tried a on a.subscription_id = s.id cross join lateral (values
      (0, coalesce(a.free_at, e.queued_at), a.started_at,
       case when a.former_class <> 'delivered' then 'retry' else 'queue' end,
       case when a.manual then 'until somebody asked for it'
            when a.former_code = 'postponed' then 'its worker had postponed it'
            when a.former_class <> 'delivered' then 'until the next attempt' else s.taken end),
      (1, a.started_at, a.ended_at, 'attempt',
       concat(a.attempt, ': ', case a.code when 'postponed' then a.code else a.class end, ', ' || a.status))
    ) as v (place, began_at, ended_at, step, detail)
   where a.place = 1 or a.place > a.tries - 20
  union all
  -- When a running attempt began is stored only at its end, so its step includes the wait before it.
  select s.id, 100000, coalesce(a.ended_at, e.queued_at), null,
         case when j.state = 'poisoned' then j.state when why.reason in ('sending', 'leased') then 'attempt'
              when a.class <> 'delivered' then 'retry' else 'queue' end, s.name, e.seq,
         coalesce(case j.state when 'poisoned' then 'the job is poisoned, and waits for an operator' end,
\ir wait_words.sql
         )
    from event e cross join chosen s
   cross join lateral (select k.state from rowbell.job_states k
                        where k.subscription_id = s.id and k.event_seq = e.seq limit 1) j
    left join lateral rowbell.job_wait(s.id, e.seq) why on true
    left join tried a on a.subscription_id = s.id and a.place = a.tries
   where j.state <> 'cancelled')
select t.began_at as at,
       case when t.step <> 'write'
            then round(greatest(extract(epoch from coalesce(t.ended_at, now()) - t.began_at), 0), 3) end as seconds,
       round(greatest(extract(epoch from coalesce(t.ended_at, now()) - o.written_at), 0), 3) as total,
       t.step, t.subscription, t.event, t.ended_at is null as open, t.detail
  from steps t, origin o
 order by t.track, t.place;
