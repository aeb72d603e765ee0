-- Compares a document with the database, and rehearses the changes.
-- Parameters:
--   @document
--   @prune
--   @adopt
--   @search_path  for the document's tables
--   @messages     warning, or error for no warnings
--   @drops_jobs
-- One row: a JSON array of steps. Locks: if there are changes, advisory lock LOCK_APPLY and the rows that would change.
with path as materialized (
  select set_config('search_path', @search_path, true), set_config('client_min_messages', @messages, true),
         set_config('rowbell.drops_jobs', @drops_jobs, true))
select rowbell.plan_examined(
         rowbell.plan_as(@document::pg_catalog.jsonb, @prune::boolean, @adopt::boolean, is_whole => true))
  from path;
