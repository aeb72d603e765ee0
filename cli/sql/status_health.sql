-- Counts the subscriptions by their health. Rows: one for each health that occurs, the worst first. Locks: none.
with busy as materialized (select * from rowbell.backlog_rows(100000, with_idle => false))
select b.health, count(*) as subscriptions, sum(b.ready) as open, sum(b.waiting) as waiting, sum(b.held) as held,
       sum(b.poisoned) as poisoned
  from (select k.health, k.ready, k.waiting, k.held, k.poisoned from busy k
        union all
        -- One without jobs cannot be failing.
        select case s.state when 'active' then 'ok' else s.state end, 0, 0, 0, 0
          from rowbell.subscriptions s where s.id not in (select k.id from busy k)) b
 group by b.health
 order by array_position('{disabled,failing,paused,ok}', b.health);
