-- The schemas and examples of declared types.
-- compatible_from: 6
-- Runs once, as rowbell_owner (with --no-roles: as whoever migrates), in one transaction.

-- A foreign key would lock event_types. Types are never deleted.
create table rowbell.type_schemas (
  type    text primary key,
  schema  jsonb,
  example jsonb
);
