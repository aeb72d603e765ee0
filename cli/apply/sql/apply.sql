-- Applies a document.
-- Parameters:
--   @document
--   @is_checked    the plan has looked for new problems
--   @adopt
--   @search_path   for the document's tables
--   @lock_timeout
--   @drops_jobs
-- One row: a JSON array with the action of each change.
-- Locks: advisory lock LOCK_APPLY, and those of publish or of the subscription's function.
with path as materialized (
  select set_config('search_path', @search_path, true), set_config('lock_timeout', @lock_timeout, true),
         set_config('rowbell.drops_jobs', @drops_jobs, true))
select pg_catalog.to_json(array(
         select a.action
           from rowbell.apply_document(@document::pg_catalog.jsonb, false, @adopt::boolean, path_schemas,
                                       case when not @is_checked::boolean then 'error' end::rowbell.severity) a))
  from (select pg_catalog.current_schemas(false) as path_schemas from path) as p;
