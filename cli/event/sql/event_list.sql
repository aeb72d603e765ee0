-- One step of `event list`.
-- Parameters: as in filter.sql
-- Rows: newest first; if none is found, one with only the cursor. Locks: none.
\ir event_step.sql
select e.seq, rowbell.event_id(e.occurred_at, e.seq) as id,
       (select t.type from rowbell.event_types t where t.id = e.type_id),
       e.subject, e.scope, e.written_at as occurred_at, e.state,
       cardinality(e.fanout) as subscriptions, n.cursor
  from next n left join found e on true
 order by e.seq desc;
