-- Changes the given options of a published table. $1 oid, $2 jsonb the changes. One row.
-- Locks: as publish.sql, if triggers must change.
select rowbell.set_published($1::oid::regclass, $2::jsonb);
