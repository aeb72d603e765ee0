-- One row: whether publish allows webhooks by default. Locks: none.
select rowbell.webhook_default();
