-- Counts the listed subscriptions, and the jobs of all, by their health.
-- Rows: one for each health that occurs, the worst first. Locks: none.
select b.health,
       count(*) filter (where rowbell.is_listed(b.kind, b.health, b.poisoned, b.oldest_due_seconds)) as subscriptions,
       sum(b.ready) as open, sum(b.waiting) as waiting, sum(b.held) as held,
       sum(b.poisoned) as poisoned,
       count(*) filter (where rowbell.takes_jobs(b.kind, b.health) and b.oldest_due_seconds > 60) as late
  from rowbell.backlog_rows(100000, with_idle => true) b
 group by b.health
 order by array_position('{disabled,failing,paused,ok}', b.health);
