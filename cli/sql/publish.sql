-- Captures a table. $1 oid, $2 jsonb its options. One row: whether anything changed.
-- Locks: SHARE ROW EXCLUSIVE on the table (triggers are created) until the statement ends.
select rowbell.publish_table($1::oid::regclass, $2::jsonb);
