-- Adds a subscription.
-- Parameters:
--   @kind
--   @name
--   @options  sealed secrets are for the place of subscription_seal_new.sql
-- One row: id, name, a webhook's secret (shown once).
-- Locks: the rows it inserts.
select a.id, @name::text as name, a.secret
  from rowbell.subscription_add_as(@kind, @name, @options::jsonb || '{"seals": true}') as a;
