-- Admits a new session of a dispatcher, unless the database belongs to another environment.
-- Parameters:
--   @environment  or NULL
-- Rows: 1. Locks: advisory (LOCK_ENVIRONMENT, a hash of the name), shared, session. Index: none.
select rowbell.environment_join(@environment::text);
