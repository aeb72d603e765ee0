-- Notes the patterns of a file whose steps were applied one by one.
-- Parameters:
--   @document
--   @search_path  for the document's tables
-- One row. Locks: advisory lock LOCK_APPLY, if the patterns have changed.
with path as materialized (select set_config('search_path', @search_path, true))
select rowbell.apply_patterns_as(@document::pg_catalog.jsonb) from path;
