-- Publishes a table except for its triggers, which a later statement of the transaction makes.
-- Parameters:
--   @relation  its OID
--   @options   of its step
-- One row. Locks: advisory lock LOCK_PUBLICATION.
select rowbell.publish_as(@relation::pg_catalog.oid, @options::pg_catalog.jsonb, dry_run => false);
