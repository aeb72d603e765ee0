-- Folds the next batch (schema/values/net_fold.sql), in the transaction of pass_simple.sql. That statement then sees
-- what the fold has written, so no second pass is needed.
-- Parameters:
--   @window  see window.sql
-- Rows: one: whether the batch had events to fold. Locks: the claimed events, FOR UPDATE SKIP LOCKED.
-- Index: events_claim.
select f.has_net, set_config('synchronous_commit', 'off', true) as commit_mode,   -- see enqueue.sql
       case when f.covered <> '{}' then rowbell.notify(:CHANNEL_FANNED, array_to_string(f.covered, ' ')) end
  from (select bool_or(l.is_net) as has_net,
               (rowbell.net_fold(array_agg(l.row_id) filter (where l.is_net))).covered
          from (
\ir claim.sql
               ) l) f
