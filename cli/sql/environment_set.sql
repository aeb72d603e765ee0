-- Marks the database.
-- Parameters:
--   @name
-- One row: the mark. Locks: see schema/jobs/environment.sql.
select rowbell.environment_set(@name) as environment;
