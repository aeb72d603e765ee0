-- Admits a new session of a dispatcher, unless the database belongs to another environment.
-- Parameters:
--   @environment  or NULL
--   @addresses
-- Rows: 1: why it is not admitted, or NULL.
-- Locks: advisory (LOCK_ENVIRONMENT, a hash of the name), shared, session. Index: none.
select rowbell.environment_join(@environment::text, @addresses::text[]);
