-- The event types with their schemas, by name.
-- Parameters: as in type_list.sql
-- Locks: none. Index: none, the table is small.
select t.type, t.kind, t.description, t.schema, t.body_schema
  from rowbell.describe_types(@subscription, @types::text[]) t;
