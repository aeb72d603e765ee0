-- Compares a document with the database.
-- Parameters:
--   @document
--   @prune
--   @adopt
--   @search_path  for the document's tables
-- One row: a JSON array of steps. Locks: none.
with path as materialized (select set_config('search_path', @search_path, true))
select rowbell.plan_steps(@document::pg_catalog.jsonb, @prune::boolean, @adopt::boolean) from path;
