-- Queues rebuilds of the search engines' indexes after a failover or a restore.
-- Parameters: none. Rows: 1: how many rebuilds were queued. Locks: after a failover, the installation row. Index: none.
select rowbell.follow_failover();
