-- One step of deleting the portal's expired links and old requests.
-- Parameters: none. Rows: 1: the number of deleted rows.
select rowbell.prune_portal();
