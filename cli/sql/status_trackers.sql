-- The trackers of tracked types.
-- Parameters:
--   @all  also those that only follow changes, and are not late
-- Rows: one for each; due roots are a lower bound from 10,000.
-- Locks: none. Index: due_roots_time.
select t.name as subscription, array_to_string(t.types, ', ') as types, t.state, t.rows_done as rows_read,
       t.rows_total as rows_expected,
       (select count(*) from (select from rowbell.due_roots d where d.subscription_id = t.id
                               order by d.due_at limit 10000) few) as due_roots,
       t.begun_at, t.problem
  from rowbell.tracker_states() t
 where @all::boolean or t.state <> 'following'
    or (select d.due_at from rowbell.due_roots d where d.subscription_id = t.id order by d.due_at limit 1)
       < now() - interval '1 minute';
