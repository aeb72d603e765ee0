-- Checks the arguments of an erasure.
-- Parameters:
--   @scope    or NULL
--   @subject  or NULL
--   @force
--   @has_text
-- One row, as in erase_step.sql, and the OID of erasure_hold. Locks: none.
select e::text as erasure, e.phases[1] as phase, e.events, e.before_seq,
       'rowbell.erasure_hold(json)'::regprocedure::oid
  from rowbell.erasure_new(@scope, @subject, @force::boolean, @has_text::boolean) e;
