-- Sends all of our notifications. Polling finds the same work a little later, so nothing is sent while the cluster's notification queue
-- is half full. A full queue fails every transaction that notifies, and any login can fill it by listening and leaving a transaction
-- open.
create or replace function rowbell.notify(channel text, payload text) returns void
language sql volatile
begin atomic
  select case when pg_notification_queue_usage() < 0.5 then pg_notify(channel, payload) end;
end;
