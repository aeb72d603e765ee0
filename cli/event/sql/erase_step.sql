-- One step of an erasure.
-- Parameters:
--   @erasure  as the step before has returned it
-- One row: the erasure, its next phase (NULL at the end), its events so far, and the seq that it has reached.
-- Locks: at most 200 events with their jobs and attempts, or one tracker. Indexes: the primary keys, attempts_event.
select e::text as erasure, e.phases[1] as phase, e.events, e.before_seq
  from rowbell.erase_step(@erasure::rowbell.erasure) e;
