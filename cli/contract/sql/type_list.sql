-- The event types, by name.
-- Parameters:
--   @subscription  or NULL
--   @types         patterns, or NULL
-- Locks: none. Index: none, the table is small.
select t.type, t.kind, t.table_name as "table", t.webhook, t.has_schema, t.description
  from rowbell.list_types(@subscription, @types::text[]) t;
