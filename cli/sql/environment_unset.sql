-- Removes the mark.
-- Parameters:
--   @name
-- One row: NULL. Locks: see schema/jobs/environment.sql.
select null::text as environment from rowbell.environment_unset(@name);
