-- Jobs by lane and state. Rows: one for each lane in use; counts are lower bounds from 100,000. Locks: none.
select b.lane, b.ready, b.waiting, b.held, b.poisoned, b.due, b.oldest_due_seconds, b.failing, b.disabled
  from rowbell.lane_backlog(100000) b;
