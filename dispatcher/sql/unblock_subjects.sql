-- One step of releasing blocked jobs whose predecessor is gone.
-- Parameters:
--   @after_subject  where the last step ended; '0' at first
-- Rows: 1: jobs that were released; where this step ended, or NULL.
select u.released, u.last_subject from rowbell.unblock_subjects(@after_subject::text) u;
