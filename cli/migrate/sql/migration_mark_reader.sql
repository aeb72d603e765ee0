-- Returns to the login's own role if the schema's owner may not read the mark. The function then belongs to a second
-- login that has upgraded, until this migration hands it over (migrations/foreign_objects.sql).
-- One row or none. Locks: none.
select set_config('role', 'none', true)
 where not has_function_privilege(to_regprocedure('rowbell.environment_mark()')::oid, 'execute');
