-- The gauges. They are those of rowbell.status, but skip the same part of the index as a claim. Each count stops at 100,000.
-- Parameters: $1 the window (window.sql). Rows: one: pending, oldest_age_s, poisoned. Locks: none. Index: events_claim.
select w.events + s.events_retrying as pending, coalesce(date_part('epoch', now() - w.oldest), 0) as oldest_age_s, s.events_poisoned
  from rowbell.status s,
       (select count(*) as events, min(few.occurred_at) as oldest
          from (select e.occurred_at from rowbell.events e
\ir window.sql
                 order by e.seq limit 100000) few) w
