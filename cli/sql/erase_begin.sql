-- Checks the arguments of an erasure.
-- Parameters:
--   @scope    or NULL
--   @subject  or NULL
--   @force
-- One row, as in erase_step.sql. Locks: none.
select e::text as erasure, e.phases[1] as phase, e.events, e.before_seq
  from rowbell.erasure_new(@scope, @subject, @force::boolean) e;
