-- Fails if the database belongs to another environment. It precedes each statement that returns destinations, because a
-- dump can be restored beneath a session. Its lock keeps a restore from beginning between the two.
-- Parameters:
--   @environment  or NULL
-- Rows: 1. Locks: rowbell.environment, access share. Index: none.
select rowbell.environment_check(@environment::text);
