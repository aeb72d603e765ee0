-- Failed attempts, grouped by subscription and error. It reads the whole period in one step.
-- Parameters: as in filter.sql
-- Rows: most frequent first, each with its newest event and that event's error text.
-- Locks: none. Indexes: attempts_time, attempts_event.
\ir filter.sql
, groups as materialized (
  select a.subscription_id, a.class, rowbell.attempt_code(a.code, a.class, a.status) as code,
         count(*) as attempts,
         min(a.started_at) as first_at, max(a.started_at) as last_at, max(a.event_seq) as last_seq
    from filter f
   cross join rowbell.attempts a
    left join (select v.*, v as event from rowbell.events v) e on e.seq = a.event_seq
   where a.class <> 'delivered'
     and
\ir filter_search.sql
     and
\ir filter_attempt.sql
     and
\ir filter_event.sql
   group by 1, 2, 3
   order by attempts desc, last_at desc limit @most
)
select coalesce((select s.name from rowbell.subscriptions s where s.id = g.subscription_id),
                '#' || g.subscription_id) as subscription,
       g.class, g.code, g.attempts, g.first_at, g.last_at, g.last_seq,
       (select a.error from rowbell.attempts_stored a
         where a.event_seq = g.last_seq and a.subscription_id = g.subscription_id
           and rowbell.attempt_code(a.code, a.class, a.status) = g.code
         order by a.attempt desc limit 1),
       (select s.customer from rowbell.subscriptions s where s.id = g.subscription_id), null as cursor
  from groups g
 order by g.attempts desc, g.last_at desc;
