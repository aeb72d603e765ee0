-- Alerts that an edit was left out, because it needs --allow-deletes.
-- Parameters:
--   @step  its step of the plan
-- One row. Locks: the rows of its trackers.
select rowbell.apply_note_as(s, null)
  from pg_catalog.jsonb_populate_record(null::rowbell.plan_step, @step::pg_catalog.jsonb || '{"action": "keep"}') s;
