-- Imports the lines that rowbell.import_hold has kept, or rehearses that.
-- Parameters:
--   @owner         NULL for the login
--   @is_rehearsal
--   @earlier       in a rehearsal, the new endpoints of the batches before
-- A row for each line: see rowbell.import_endpoints_as.
-- Locks: the rows it inserts; advisory lock LOCK_PUBLICATION, shared.
-- Indexes: subscriptions_name_key, subscriptions_customer, subscriptions_owner.
select i.name, i.problem, to_json(i.differences), i.is_compared, i.seal_id, i.sealed
  from rowbell.import_endpoints_as(current_setting('rowbell.import')::jsonb, @owner, @is_rehearsal, @earlier) as i;
