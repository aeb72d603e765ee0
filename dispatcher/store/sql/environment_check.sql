-- Fails if the database belongs to another environment. It is part of each transaction that loads destinations or
-- claims, because a dump can be restored beneath a session.
-- Parameters:
--   @environment  or NULL
-- Rows: 1. Locks: rowbell.environment, access share. Index: none.
select rowbell.environment_check(@environment::text, null);
