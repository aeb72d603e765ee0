-- What an erasure has counted or erased, and what it cannot reach.
-- Parameters:
--   @erasure  as erase_step.sql has returned it
-- One row: the result of rowbell.erase_events. Locks: none.
select rowbell.erasure_report(@erasure::rowbell.erasure);
