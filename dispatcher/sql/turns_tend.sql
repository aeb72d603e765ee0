-- One step of keeping the turns of fair worker subscriptions in line with their jobs.
-- Parameters:
--   @after_subscription_id
-- Rows: 1: 0 (nothing to log), the last subscription read (NULL: at the end). Locks: rows of fair_queues and turns,
-- SKIP LOCKED.
select 0, rowbell.turns_tend(@after_subscription_id::int);
