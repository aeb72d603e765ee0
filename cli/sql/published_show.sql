-- How a table is published.
-- Parameters:
--   @table
--   @display_name
-- One row or none. Locks: none. Index: published_relation_oid.
select @display_name::text as relation, p.name, p.key, p.scope, p.subscope,
       p.soft_delete, p.watch, p.webhook, p.capture, p.lastval
  from rowbell.published_tables() p
 where p.relation = @table::oid and p.id in (select o.id from rowbell.published o where o.relation_oid = @table::oid);
