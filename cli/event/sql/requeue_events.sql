-- One step of `event requeue`.
-- Parameters: as in filter.sql
-- One row: how many, cursor. Locks: the events, skipping locked ones.
\ir event_step.sql
select rowbell.requeue_events(array(select e.seq from found e), dry_run => f.dry_run), n.cursor from filter f, next n;
