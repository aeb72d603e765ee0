-- Ends the command that has changed a source, after its schema and its body.
-- Parameters:
--   @begun  the result of type_source.sql
-- One row. Locks: those of command_end.sql.
select
\ir ../../sql/command_end.sql
  from (select @begun::jsonb as begun) c;
