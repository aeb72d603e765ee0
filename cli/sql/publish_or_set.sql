-- Publishes one of many tables. $1 oid, $2 jsonb its options.
-- One row: published, changed or unchanged. Locks: as publish.sql.
select rowbell.publish_or_set($1::oid::regclass, $2::jsonb);
