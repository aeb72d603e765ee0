-- The database as a document.
-- Parameters:
--   @file  its name, or NULL
-- One row: jsonb. Locks: none.
select rowbell.export(@file);
