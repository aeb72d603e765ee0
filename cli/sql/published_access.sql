-- Who may see the events of one of the caller's tables. $1 oid. One row: scoped, webhook. Locks: none. Index: none, the table is small.
select n.scope is not null, n.webhook from rowbell.published_now(array[$1::oid]) n where n.relation = $1::oid;
