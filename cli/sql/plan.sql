-- Compares a document with the database. $1 the document, $2 prune, $3 adopt, $4 the search_path for its tables.
-- One row: a JSON array of steps. Locks: none.
with path as materialized (select set_config('search_path', $4, true))
select rowbell.plan_steps($1::pg_catalog.jsonb, $2::boolean, $3::boolean) from path;
