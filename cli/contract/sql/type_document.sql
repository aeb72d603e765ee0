-- The OpenAPI or AsyncAPI document.
-- Parameters: as in type_list.sql
--   @standard
-- Locks: none. Index: none, the table is small.
select rowbell.document_types(@standard, @subscription, @types::text[]);
