-- The parts of an event's webhook body.
-- Parameters:
--   @seq
-- One row or none. Locks: none. Index: events_pkey.
select rowbell.event_id(e.occurred_at, e.seq) as id, t.type,
       to_char(rowbell.event_time(e) at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"') as at,
       e.subject, e.op, e.key, e.data::text
  from rowbell.events e join rowbell.event_types t on t.id = e.type_id
 where e.seq = @seq::bigint;
