-- The event of an object type for a row as it is now, read with the rights of this login.
-- Parameters:
--   @type
--   @key
--   @op    or NULL
-- One row if that row exists: scope and data. Locks: ACCESS SHARE on the type's tables. Index: their keys and links.
select p.scope, p.data from rowbell.object_preview(@type, @key, @op) p;
