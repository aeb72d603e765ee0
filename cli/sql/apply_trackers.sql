-- Lists the first walks that a command waits for.
-- Parameters:
--   @file     the name of a file, or NULL
--   @type     the name of a type, or NULL
--   @removes  also remove some copies of types that have ended
-- Rows: those of the function. Locks: with @removes, those of the housekeeper's chore.
select * from rowbell.trackers_awaited(@file, @type, @removes::boolean);
