-- One step over events, newest first: `found` has the selected events and `next` the cursor, which is a seq.
-- Indexes: events_claim for pending events, events_set_aside_pkey for failed events, events_pkey for the others.
\ir filter.sql
, examined as not materialized (
  (select e.seq as place, e.*, case when f.search is not null then e end as event,
          rowbell.may_have_document(e) as may_be_object
     from filter f, rowbell.events e
    where (f.states <@ '{poisoned,retrying}') is not true
      and (f.states is distinct from '{pending}'
           or e.fanned_out_at is null and e.poisoned_at is null and e.retry_at is null)
      -- The subquery hides the bound from the planner, which would read the pruned end of the index to estimate it.
      and e.seq between (select k.lowest_seq from filter k) and least(f.highest_seq, f.after[1] - 1)
      and (f.seqs is null or e.seq = any (f.seqs))
    order by e.seq desc limit @step_rows)
  union all
  (select a.event_seq, e.*
     from filter f, rowbell.events_set_aside a
     left join lateral (select v.*, v, rowbell.may_have_document(v) from rowbell.events v
                         where v.seq = a.event_seq limit 1) e on true
    where f.states <@ '{poisoned,retrying}'
      and (f.after is null or a.event_seq < f.after[1])
      and (f.seqs is null or a.event_seq = any (f.seqs))
    order by a.event_seq desc limit @step_rows)
),
found as materialized (
  select e.seq, e.type_id, e.subject, e.scope, e.occurred_at, e.fanout, d.state,
         coalesce(case when e.may_be_object then rowbell.cause_time(e.seq) end, e.occurred_at) as written_at
    from filter f, examined e, lateral (
      select case when f.states = '{poisoned}' then e.poisoned_at else e.occurred_at end as at,
\ir event_state.sql
             as state) d, lateral (select e.last_error as error, null as response_head) a
   where (f.states is null or d.state = any (f.states))
     and (f.since is null or d.at >= f.since)
     and (f.until is null or d.at < f.until)
     and (f.subscription_id is null or f.subscription_id = any (e.fanout))
     and
\ir filter_search.sql
     and (f.hidden_type_ids = '{}' or (e.type_id = any (f.hidden_type_ids)) is not true)
     and
\ir filter_event.sql
   order by e.place desc limit @most
),
next as (
  select coalesce((select array[e.seq] from found e order by e.seq desc offset @most - 1),
                  (select array[e.place] from examined e order by e.place desc offset @step_rows - 1)) as cursor
)
