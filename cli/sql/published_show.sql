-- How a table is published. $1 oid, $2 its display name. One row or none. Locks: none. Index: published_relation_oid.
select $2::text as relation, p.name, p.key, p.scope, p.subscope,
       p.soft_delete, p.watch, p.webhook, p.capture, p.lastval
  from rowbell.published_tables() p
 where p.relation = $1::oid and p.id in (select o.id from rowbell.published o where o.relation_oid = $1::oid);
