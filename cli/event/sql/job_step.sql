-- One step over jobs, in key order: `found` has the selected jobs and `next` the cursor, which is a
-- subscription id and a seq.
-- Indexes: jobs_pkey and jobs_waiting_pkey, merged.
-- jobs_waiting_state finds a few poisoned jobs behind a large backlog.
\ir filter.sql
, rare as materialized (
  select w.subscription_id, w.event_seq, w.state, w.run_at, null::timestamptz as lease_until, w.attempts, w.last_class
    from filter f, rowbell.jobs_waiting w
   where w.state = any (f.states) and w.state <> 'waiting'
   order by w.state limit @step_rows / 5
),
range as not materialized (
  select greatest(f.after, array[coalesce(f.subscription_id, 0)::bigint, f.lowest_seq - 1]) as after,
         coalesce(f.subscription_id, 2147483647) as last_id,
         coalesce(f.states <@ '{held,poisoned,cancelled}', false)
           and (select count(*) from rare) < f.step_rows / 5 as all_rare
    from filter f
),
examined as not materialized (
  (select j.subscription_id, j.event_seq, j.state, j.run_at, j.lease_until, j.attempts, j.last_class
     from filter f, range r, rowbell.job_states j
    where not r.all_rare and f.seqs is null
      and (j.subscription_id, j.event_seq) > (r.after[1], r.after[2]) and j.subscription_id <= r.last_id
    order by j.subscription_id, j.event_seq limit @step_rows)
  union all
  (select j.*
     from filter f, range r, rare j
    where r.all_rare and f.seqs is null
      and (j.subscription_id, j.event_seq) > (r.after[1], r.after[2]) and j.subscription_id <= r.last_id
    order by j.subscription_id, j.event_seq)
  union all
  (select j.subscription_id, j.event_seq, j.state, j.run_at, j.lease_until, j.attempts, j.last_class
     from filter f, range r, rowbell.subscriptions s, unnest(f.seqs) as seq, lateral (
       select * from rowbell.job_states k
        where (k.subscription_id, k.event_seq) >= (s.id, seq) order by k.subscription_id, k.event_seq limit 1) j
    where f.seqs is not null and j.subscription_id = s.id and j.event_seq = seq
      and s.id between r.after[1] and r.last_id and (j.subscription_id, j.event_seq) > (r.after[1], r.after[2])
    order by j.subscription_id, j.event_seq limit @step_rows)
),
found as materialized (
  select j.subscription_id, j.event_seq, j.state, j.run_at, j.lease_until, j.attempts,
         coalesce(j.last_class, a.class) as last_class, e.type_id, e.subject, a.code, a.error
    from filter f
   -- offset 0 keeps the filters and the sort below the joins, so that details are read only until @most jobs match.
   cross join (select k.* from filter f, examined k
                where (f.states is null or k.state = any (f.states))
                  and (f.classes is null or coalesce(k.last_class = any (f.classes), k.attempts > 0))
                  and k.event_seq >= f.lowest_seq   -- an object can be built long after its time
                order by k.subscription_id, k.event_seq offset 0) j
    left join lateral (select v.*, case when f.search is not null then v end as event,
                              case when num_nonnulls(f.since, f.until) > 0 then rowbell.event_time(v) end as at
                         from rowbell.events v where f.needs_details and v.seq = j.event_seq limit 1) e on true
    -- A job forgets its last class when it becomes ready again.
    left join lateral (
      select t.class, rowbell.attempt_code(t.code, t.class, t.status) as code, t.error, t.response_head
        from rowbell.attempts_of(j.event_seq) t
       where (f.needs_details or f.classes is not null and j.last_class is null)
         and j.attempts > 0 and t.subscription_id = j.subscription_id
       order by t.attempt desc limit 1) a on true
   where (f.since is null or e.at >= f.since)
     and (f.until is null or e.at < f.until)
     and (f.classes is null or coalesce(j.last_class, a.class) = any (f.classes))
     and (f.code is null or a.code = f.code)
     and
\ir filter_search.sql
     and
\ir filter_event.sql
   order by j.subscription_id, j.event_seq limit @most
),
next as (
  select coalesce((select array[j.subscription_id, j.event_seq] from found j
                    order by j.subscription_id, j.event_seq offset @most - 1),
                  (select array[j.subscription_id, j.event_seq] from examined j
                    order by j.subscription_id, j.event_seq offset @step_rows - 1)) as cursor
),
found_by_subscription as (
  select s.name, s.kind, array_agg(j.event_seq) as seqs
    from found j join rowbell.subscriptions s on s.id = j.subscription_id
   where j.last_class is distinct from 'erased'
   group by s.name, s.kind
)
