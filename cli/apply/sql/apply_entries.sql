-- Notes the entries of a file whose steps are about to be applied one by one.
-- Parameters:
--   @document
-- One row. Locks: the rows that it adds to file_entries. Index: its primary key.
select rowbell.apply_entries_as(@document::pg_catalog.jsonb);
