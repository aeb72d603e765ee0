-- Sends the pending alerts that are due.
-- Parameters: none. Rows: 1: how many alerts were made.
select rowbell.alert_pending();
