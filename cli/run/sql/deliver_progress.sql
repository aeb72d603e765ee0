-- How far `rowbell deliver` is.
-- Parameters:
--   @start  when it began, or NULL
--   @round  when its last round began, or NULL
-- One row: the time, whether it needs another round, and the deliveries since @start. It does if events wait for a
-- relay, or if a builder or an index with joins has worked: their jobs may come after the lanes have ended.
-- The last column has the milliseconds until the resting roots and walks of trackers are all due, or NULL if there are
-- none.
-- Locks: none. Indexes: events_claim, attempts_time.
select clock_timestamp(),
       (select b.pending > 0 from rowbell.event_backlog(1) b) or exists (
         select from rowbell.attempts a join rowbell.subscriptions s on s.id = a.subscription_id
          where a.started_at >= @round::timestamptz and (s.kind in ('builder', 'tracker') or s.settings ? 'join')
            and s.id not in (select t.subscription_id from rowbell.trackers t where t.problem is not null)),
       (select count(*) from rowbell.attempts a join rowbell.subscriptions s on s.id = a.subscription_id
         where a.started_at >= @start::timestamptz and a.class = 'delivered'
           and s.kind not in ('worker', 'pull', 'tracker')),
       (select ceil(1000 * extract(epoch from max(greatest(now(), j.run_at, resting.due_at)) - now()))
          from rowbell.trackers t join rowbell.subscriptions s on s.id = t.subscription_id and s.state = 'active'
          join rowbell.job_states j on (j.subscription_id, j.event_seq, j.state) = (s.id, t.tick_seq, 'waiting')
         cross join lateral (select greatest(t.walk_due_at, max(d.due_at)) as due_at from rowbell.due_roots d
                              where d.subscription_id = s.id) resting
         where j.last_class is null and t.problem is null);
