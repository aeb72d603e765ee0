-- Publishes a table except for its triggers, which a later statement of the transaction makes.
-- Parameters:
--   @relation   its OID
--   @options
--   @followers  see rowbell.plan_with_followers
-- One row. Locks: advisory lock LOCK_PUBLICATION.
with named as materialized (select set_config('rowbell.followers', @followers, true))
select rowbell.publish_as(@relation::pg_catalog.oid, @options::pg_catalog.jsonb, dry_run => false) from named;
