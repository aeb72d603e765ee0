-- Ends a move in its source.
-- Parameters:
--   @scope
--   @seal_ids  of the subscriptions that were carried
-- Rows: name, undelivered jobs and removed, for each old copy. Locks: the scope's departure, and what it removes.
select * from rowbell.tenant_finish(@scope::text, @seal_ids::uuid[]);
