-- One step of `attempt list`.
-- Parameters: as in filter.sql
-- Rows: newest first; if none is found, one with only the cursor. Locks: none.
--
-- attempts has no index in time order, because every delivery would pay for it. So a step sorts one period, which the
-- BRIN index attempts_time finds. The period grows while it has few matches, and shrinks when it has too many. The
-- cursor is the last attempt's time (Unix microseconds), seq, subscription id and number, and then the length of the
-- next period in microseconds.
\ir filter.sql
, period as materialized (
  select p.*, case when f.seqs is null and p.length_us < 365 * 86400e6
                   then coalesce(p.ends_at, f.until, now()) - p.length_us * interval '1 microsecond'
                   else '-infinity' end as begins_at
    from filter f, lateral (
      select 'epoch'::timestamptz + f.after[1] * interval '1 microsecond' as ends_at,
             greatest(coalesce(f.after[5], 10000000), 1000000) as length_us) p
),
examined as materialized (
  select row_number() over (
           order by a.started_at desc, a.event_seq desc, a.subscription_id desc, a.attempt desc) as place, a.*
    from (select a.* from filter f, rowbell.attempts a
           where a.started_at between (select p.begins_at from period p)
                                  and (select coalesce(p.ends_at, 'infinity') from period p)
             and (f.after is null or (a.started_at, a.event_seq, a.subscription_id, a.attempt)
                                     < ((select p.ends_at from period p), f.after[2], f.after[3], f.after[4]))
             and
\ir filter_attempt.sql
           order by a.started_at desc, a.event_seq desc, a.subscription_id desc, a.attempt desc limit @step_rows) a
),
found as materialized (
  select a.*, e.type_id, e.subject
    from filter f
   -- offset 0 keeps the sort below the join, so that events are read only until @most attempts match.
   cross join (select * from examined k order by k.place offset 0) a
    left join lateral (select v.*, v as event from rowbell.events v where v.seq = a.event_seq limit 1) e on true
   where
\ir filter_search.sql
     -- The successes of builders are Rowbell's own too.
     and (a.class <> 'delivered' or f.hidden_type_ids = '{}'
          or (e.type_id = any (f.hidden_type_ids)) is not true
             and (select s.kind in ('builder', 'tracker') from rowbell.subscriptions s
                   where s.id = a.subscription_id) is not true)
     and
\ir filter_event.sql
   order by a.place limit @most
),
next as materialized (
  select coalesce(
           (select array[extract(epoch from a.started_at) * 1000000, a.event_seq, a.subscription_id, a.attempt,
                         extract(epoch from (select max(k.started_at) from examined k) - a.started_at)
                           * 1500000]::bigint[]
              from examined a
             where a.place = coalesce((select max(k.place) from found k having count(*) = @most), @step_rows)),
           (select array[extract(epoch from p.begins_at) * 1000000, 0, 0, 0, 4 * p.length_us]::bigint[]
              from filter f, period p where p.begins_at > coalesce(f.since, '-infinity'))) as cursor
)
select coalesce((select s.name from rowbell.subscriptions s where s.id = a.subscription_id),
                '#' || a.subscription_id) as subscription,
       a.event_seq as seq, a.attempt, a.manual, a.started_at, a.class, a.status,
       round(a.total_ms::numeric, 1) as total_ms, a.peer,
       rowbell.attempt_code(a.code, a.class, a.status) as code,
       (select t.type from rowbell.event_types t where t.id = a.type_id), a.subject, a.error,
       (select s.customer from rowbell.subscriptions s where s.id = a.subscription_id), n.cursor
  from next n left join found a on true
 order by a.place;
