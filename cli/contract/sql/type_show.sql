-- One event type with its schemas, or no row.
-- Parameters:
--   @subscription  or NULL
--   @type
-- Locks: none. Index: none, the table is small.
select t.type, t.kind, t.description, jsonb_pretty(rowbell.type_source_shown(t.type))::json as source,
       jsonb_pretty(t.schema)::json as schema, jsonb_pretty(t.example)::json as example, t.body_schema
  from rowbell.describe_types(@subscription, array[@type]) t
 where t.type = @type;
