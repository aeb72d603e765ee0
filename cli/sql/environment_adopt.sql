-- Adopts a copy.
-- Parameters:
--   @name
-- One row: the mark, and how many subscriptions are paused. Locks: see schema/jobs/environment.sql.
select a.environment, a.paused from rowbell.environment_adopt(@name) a;
