-- Raises an alert if events wait too long for a relay, or ready jobs for a dispatcher.
-- Parameters: none. Rows: 1: how many alerts were made.
select rowbell.alert_backlog();
