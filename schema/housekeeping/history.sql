-- The history of the last week. It is sampled, because a past backlog cannot be computed later, and because every open console would
-- otherwise read an hour of attempts.

-- Summarizes at most `most` attempts that ended in the last minute: a row for each subscription, and the total, whose
-- subscription_id is NULL. The index knows only when they started, so an attempt that ran for more than a minute may be
-- missed. Index: attempts_time (BRIN).
create or replace function rowbell.recent_outcomes(most int)
returns table (subscription_id int, delivered bigint, failed bigint, p99_ms real)
language sql stable set search_path = pg_catalog, pg_temp set enable_bitmapscan = on set enable_seqscan = off
begin atomic
  select r.subscription_id, count(*) filter (where r.class = 'delivered'),
         count(*) filter (where r.class <> 'delivered' and r.code is distinct from 'postponed'),
         percentile_disc(0.99) within group (order by r.total_ms)
    from (select a.subscription_id, a.class, a.code, a.total_ms from rowbell.attempts a
           where a.started_at > now() - interval '2 minutes'
             and a.started_at + coalesce(a.total_ms, 0) * interval '1 millisecond' > now() - interval '1 minute'
           limit most) r
   group by rollup (r.subscription_id);
end;

-- Stores a sample of the installation. It is also added to the present minute and hour of each subscription that has
-- jobs or attempts. One statement does both, so that the jobs and the attempts are read once.
create or replace function rowbell.sample_store(event_rate numeric, newest_seq bigint) returns void
language plpgsql set search_path = pg_catalog, pg_temp set jit = off as $$
begin
  with outcomes as (select * from rowbell.recent_outcomes(1000000)),
  backlogs as (select b.*, b.ready + b.waiting + b.held as jobs from rowbell.backlog_rows(10000, false) b),
  steps as (
    insert into rowbell.subscription_history as h
           (step_minutes, started_at, subscription_id, backlog, delivered, failed, p99_ms)
    select step.minutes, date_bin(step.minutes * interval '1 minute', now(), 'epoch'), s.id,
           sum(s.jobs), sum(s.delivered), sum(s.failed), round(max(s.p99_ms))
      from (select o.*, 0 from outcomes o where o.subscription_id is not null
            union all
            select b.id, 0, 0, null, b.jobs from backlogs b where b.jobs > 0) as s (id, delivered, failed, p99_ms, jobs)
     cross join (values (1), (60)) as step (minutes)
     group by step.minutes, s.id
        on conflict (step_minutes, started_at, subscription_id) do update
       set backlog = greatest(h.backlog, excluded.backlog), p99_ms = greatest(h.p99_ms, excluded.p99_ms),
           delivered = h.delivered + excluded.delivered, failed = h.failed + excluded.failed
  )
  insert into rowbell.history (sampled_at, oldest_due_seconds, failing, backlog, delivered, failed, p99_ms,
                               events_per_second, last_seq, has_subscriptions)
  select now(), greatest(e.oldest_due_seconds, l.oldest_due_seconds, 0), l.failing, e.pending + e.retrying + l.jobs,
         o.delivered, o.failed, round(o.p99_ms), event_rate, newest_seq, true
    from rowbell.event_backlog(10000) e,
         (select max(b.oldest_due_seconds) filter (where rowbell.takes_jobs(b.kind, b.health))
                   as oldest_due_seconds,
                 count(*) filter (where b.health = 'failing') as failing, coalesce(sum(b.jobs), 0) as jobs
            from backlogs b) l,
         outcomes o
   where o.subscription_id is null;
end $$;

-- Estimates the number of events in a range of seqs, without reading them. It adds up stretches of the sequence that
-- begin and end with an event. Each is at most a tenth of the sum so far, so a gap of any width adds no more than that.
create or replace function rowbell.events_between(after_seq bigint, last_seq bigint) returns bigint
language plpgsql stable strict set search_path = pg_catalog, pg_temp set enable_sort = off as $$
declare
  total   bigint := 0;
  reached bigint := after_seq;
  first   bigint;
begin
  loop
    first := (select e.seq from rowbell.events e where e.seq > reached and e.seq <= last_seq order by e.seq limit 1);
    exit when first is null;
    reached := (select e.seq from rowbell.events e where e.seq between first and least(first + total / 10, last_seq)
                 order by e.seq desc limit 1);
    total := total + reached - first + 1;
  end loop;
  return total;
end $$;

-- INTERNAL for dispatcher.
-- Adds a sample and deletes those older than a week. Does nothing within 30 s of the last sample, so restarts cannot grow the table.
create or replace function rowbell.sample_history() returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  previous   rowbell.history;
  newest_seq bigint;
  new_events bigint;
begin
  delete from rowbell.history h where h.sampled_at < now() - interval '168 hours';
  delete from rowbell.history h where h.sampled_at > now();   -- the clock may have gone back
  delete from rowbell.subscription_history h where h.step_minutes = 1 and h.started_at < now() - interval '1 hour';
  delete from rowbell.subscription_history h where h.step_minutes = 60 and h.started_at < now() - interval '168 hours';
  delete from rowbell.subscription_history h where h.step_minutes in (1, 60) and h.started_at > now();
  select * into previous from rowbell.history h order by h.sampled_at desc limit 1;
  if previous.sampled_at > now() - interval '30 seconds' then
    return;
  end if;
  select e.seq into newest_seq from rowbell.events e order by e.seq desc limit 1;
  new_events := rowbell.events_between(previous.last_seq, newest_seq);
  perform rowbell.sample_store(round(coalesce(new_events, 0) / extract(epoch from now() - previous.sampled_at), 2),
                               coalesce(newest_seq, 0));
end $$;
