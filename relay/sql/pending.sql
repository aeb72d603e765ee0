-- The gauges.
-- They skip the same part of the index as a claim, and count at most 100,000 pending and 100,000 set-aside events.
-- Parameters:
--   @window  see window.sql
-- Rows: one: pending, oldest_age_s, poisoned. Locks: none. Index: events_claim.
select w.events + s.events_retrying as pending,
       coalesce(date_part('epoch', now() - w.oldest), 0) as oldest_age_s,
       s.events_poisoned
  from (select count(a.retry_at) as events_retrying, count(*) - count(a.retry_at) as events_poisoned
          from (select k.retry_at from rowbell.events_set_aside k limit 100000) a) s,
       (select count(*) as events, min(few.occurred_at) as oldest
          from (select e.occurred_at from rowbell.events e
\ir window.sql
                 order by e.seq limit 100000) few) w
