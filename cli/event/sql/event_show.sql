-- One event.
-- Parameters:
--   @event  its seq or UUID, as text
-- One row or none. Locks: none. Index: events_pkey.
with wanted as materialized (
  select case when @event ~ '^[0-9]+$' then @event::bigint else rowbell.event_seq(@event::uuid) end as seq)
select e.seq, rowbell.event_id(e.occurred_at, e.seq) as id, t.type, e.subject, e.scope, e.key, e.op, e.data,
       rowbell.event_time(e) as occurred_at, rowbell.event_trace(e.seq) as trace,
       rowbell.event_cause(e.seq) as made_from,
       nullif(e.occurred_at, rowbell.event_time(e)) as built_at,
\ir event_state.sql
       as state,
       case when not rowbell.event_is_covered(e) then null
            when e.fanout_via is null
                 or (select rowbell.event_is_covered(v) from rowbell.events v where v.seq = e.fanout_via[1])
              then 'its transaction made no net change: it created and deleted the row, or changed no watched column'
            else format('event %s has the net change of this row and transaction', e.fanout_via[1]) end as covered,
       e.fanned_out_at, e.fanout_attempts, e.retry_at, e.poisoned_at, e.last_error,
       rowbell.erased_at(e.seq)
  from wanted w join rowbell.events e on e.seq = w.seq join rowbell.event_types t on t.id = e.type_id
 where @event ~ '^[0-9]+$' or rowbell.event_id(e.occurred_at, e.seq)::text = lower(@event);
