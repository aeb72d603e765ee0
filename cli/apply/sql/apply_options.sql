-- Publishes a table except for its triggers, which a later statement of the transaction makes. It also notes which
-- options are derived, because the types that follow must know that.
-- Parameters:
--   @step  its step of the plan
-- One row. Locks: advisory lock LOCK_PUBLICATION.
select rowbell.publish_as(s.relation, s.options, dry_run => false), rowbell.apply_note_as(s, null)
  from pg_catalog.jsonb_populate_record(null::rowbell.plan_step, @step::pg_catalog.jsonb) s;
