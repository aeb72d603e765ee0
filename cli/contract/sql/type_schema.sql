-- Sets a type's schema and example, and compares them with its source. NULL keeps one, and a JSON null removes it.
-- Parameters:
--   @type
--   @schema
--   @example
--   @checks_body  false if a new body follows
-- Locks: the type's row in type_schemas. Index: its primary key.
select rowbell.set_type_schema_as(@type, @schema::jsonb, @example::jsonb, @checks_body::boolean);
