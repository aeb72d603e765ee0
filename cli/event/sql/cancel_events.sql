-- One step of `event cancel`.
-- Parameters: as in filter.sql
-- One row: how many, cursor. Locks: the events, blocked jobs of their subjects.
\ir event_step.sql
select (select count(*) from filter f, found e
         where case when f.dry_run then true else rowbell.cancel_event(e.seq) end),
       n.cursor
  from next n;
