-- Resolves a table name.
-- Parameters:
--   @name         as psql would take it
--   @search_path
-- One row: oid (NULL: not found) and its full name. Locks: none.
with path as materialized (select set_config('search_path', @search_path, true))
select c.oid, quote_ident(n.nspname) || '.' || quote_ident(c.relname) as relation
  from path left join pg_class c on c.oid = to_regclass(@name)::oid left join pg_namespace n on n.oid = c.relnamespace;
