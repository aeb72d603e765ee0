-- Acts on trouble that has lasted too long: an endpoint that only fails, work that nobody takes.

-- INTERNAL for dispatcher.
-- Disables endpoints whose failures span older_ms, without a success between them, and returns their number. Time alone
-- proves nothing: a quiet endpoint may have been repaired since its last failure. A resume starts the period again.
create or replace function rowbell.disable_failing(older_ms bigint) returns bigint
language plpgsql security definer set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  dead     record;
  events   int;
  recorded int := 0;
  disabled bigint := 0;
begin
  for dead in
      select s.id, h.failing_since, h.last_error
        from rowbell.subscription_state h
       cross join lateral (select k.id from rowbell.subscriptions k
                            where k.id = h.subscription_id and k.kind in ('webhook', 'pull') and k.state = 'active'
                            limit 1) s
       where h.failing_since is not null
         and h.last_failure_at - greatest(h.failing_since, h.resumed_at) >= older_ms * interval '1 millisecond' loop
    events := rowbell.life_change(dead.id, 'long outage',
                                  jsonb_build_object('reason', 'no success since ' || dead.failing_since),
                                  jsonb_build_object('error', dead.last_error));
    disabled := disabled + (events > 0)::int;
    recorded := recorded + events;
    exit when recorded >= 2000;   -- the others follow in the next call
  end loop;
  return disabled;
end $$;

-- True if a subscription has an undelivered event that is neither an alert nor a test. It looks at the newest
-- first, because expired jobs fill the front of a queue. The array and the order force the primary key.
create or replace function rowbell.misses_events(subscription int) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off set jit = off as $$
begin
  return exists (
    select from (select j.event_seq from rowbell.jobs j where j.subscription_id = subscription
                 union all
                 (select w.event_seq from rowbell.jobs_waiting w
                   where w.subscription_id = any (array[subscription]) and w.state <> 'cancelled'
                   order by w.subscription_id desc, w.event_seq desc)) job
     where (select not (t.type ^@ 'rowbell.' and t.webhook or t.type = 'rowbell.test') from rowbell.event_types t
             where t.id = (select e.type_id from rowbell.events e where e.seq = job.event_seq)));
end $$;

-- Notes a failure, about once a minute, for each pull endpoint that has undelivered events and is not being polled.
create or replace function rowbell.pulls_note_silence() returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  silent int;
begin
  for silent in
      select s.id from rowbell.subscriptions s
       cross join lateral (select * from rowbell.subscription_state k where k.subscription_id = s.id limit 1) h
       where s.kind || '' = 'pull' and s.state = 'active'
         and rowbell.pull_is_silent(greatest(s.created_at, h.polled_at, h.repaired_at))
         and (h.last_failure_at > now() - interval '1 minute') is not true loop
    perform rowbell.subscription_note_health(silent, 'it is not being polled', 'timeout')
      where rowbell.misses_events(silent);
  end loop;
end $$;

-- INTERNAL for dispatcher.
-- Announces the outages of endpoints, and the ends of those that were announced. It stops after about `most` events,
-- and returns their number.
--
-- An outage is announced after ten minutes, when a job has had its third attempt, and only a delivery ends it. The next
-- is announced an hour after the last at the earliest, so that an endpoint which comes and goes floods nobody.
create or replace function rowbell.announce_outages(most int default 1000) returns bigint
language plpgsql security definer set search_path = pg_catalog, pg_temp set jit = off set timezone = 'UTC' as $$
declare
  news     record;
  events   int;
  recorded bigint := 0;
begin
  perform rowbell.pulls_note_silence();
  for news in
      select o.subscription_id as id, o.began_at, h.last_class
        from rowbell.outages o
       cross join lateral (select * from rowbell.subscription_state k
                            where k.subscription_id = o.subscription_id limit 1) h
       where not o.ended and h.failing_since is null and h.last_success_at >= h.last_failure_at loop
    events := rowbell.life_change(news.id, 'recovery',
                                  jsonb_build_object('since', news.began_at, 'class', news.last_class));
    update rowbell.outages o set ended = true where o.subscription_id = news.id and events > 0;
    recorded := recorded + events;
    exit when recorded >= most;
  end loop;

  for news in
      select s.id, h.failing_since
        from rowbell.subscription_state h
       cross join lateral (select k.id from rowbell.subscriptions k
                            where k.id = h.subscription_id and k.kind in ('webhook', 'pull') and k.state = 'active'
                            limit 1) s
       where h.failing_since < now() - interval '10 minutes'
         -- After a resume, only new failures count.
         and (h.resumed_at is null or h.resumed_at < least(h.last_failure_at, now() - interval '10 minutes'))
         -- A time far ahead means that the clock was set back.
         and (select not o.ended or o.announced_at between now() - interval '1 hour' and now() + interval '1 hour'
                from rowbell.outages o where o.subscription_id = h.subscription_id) is not true loop
    exit when recorded >= most;
    continue when not rowbell.misses_events(news.id);   -- no alerts about alerts
    events := rowbell.life_change(news.id, 'outage', jsonb_build_object('since', news.failing_since));
    insert into rowbell.outages (subscription_id, began_at) select news.id, news.failing_since where events > 0
      on conflict (subscription_id) do update set began_at = excluded.began_at, announced_at = now(), ended = false;
    recorded := recorded + events;
  end loop;
  return recorded;
end $$;

-- INTERNAL for dispatcher.
-- Raises an alert if events wait too long for a relay, or ready jobs for a dispatcher. There is at most one alert
-- per hour and cause. Returns the number of alerts.
create or replace function rowbell.alert_backlog(events_ms bigint default 60000, jobs_ms bigint default 600000)
returns bigint
language sql security definer set search_path = pg_catalog, pg_temp
begin atomic
  delete from rowbell.backlog_alerts a where a.alerted_at < now() - interval '1 hour';
  with recursive ids as (
    (select j.subscription_id as id from rowbell.jobs j order by j.subscription_id limit 1)
    union all
    select (select j.subscription_id from rowbell.jobs j
             where j.subscription_id > i.id order by j.subscription_id limit 1)
      from ids i where i.id is not null),
  behind as materialized (
    select s.id, s.name, s.customer, o.occurred_at
      from ids i
     cross join lateral (select k.id, k.name, k.kind, k.customer from rowbell.subscriptions k
                          where k.id = i.id and k.state = 'active' and k.kind <> 'pull' limit 1) s
      left join lateral (select t.failing_since from rowbell.subscription_state t
                          where t.subscription_id = s.id limit 1) h on true
     cross join lateral (
       select (select e.occurred_at from rowbell.events e where e.seq = j.event_seq limit 1) as occurred_at
         from rowbell.jobs j
        where j.subscription_id = s.id
          and (j.uncounted > j.lost and j.lease_until > now()) is not true   -- a postponed job that runs is not late
        order by j.event_seq limit 1) o
     where o.occurred_at < now() - jobs_ms * interval '1 millisecond'
       and rowbell.takes_jobs(s.kind, case when h.failing_since is null then 'ok' else 'failing' end)),
  late as (
    select 'events' as subject, extract(epoch from now() - e.occurred_at)::int as seconds
      from (select v.occurred_at from rowbell.events v
             where v.fanned_out_at is null and v.poisoned_at is null and v.retry_at is null order by v.seq limit 1) e
     where e.occurred_at < now() - events_ms * interval '1 millisecond'
    union all
    select 'subscription/' || b.name, extract(epoch from now() - b.occurred_at)::int from behind b
     -- One slow customer is no alarm (jobs/trouble.sql).
     where case when b.customer is null or rowbell.subscription_is_neglected(b.id) then true
                else (select o.is_outage
                        from rowbell.customers_outage((select jsonb_object_agg(k.id, k.occurred_at) from behind k)) o)
           end),
  noted as (
    insert into rowbell.backlog_alerts (subject) select l.subject from late l on conflict do nothing returning subject),
  alerted as (
    select rowbell.alert('rowbell.backlog', l.subject,
                         jsonb_build_object('what', l.subject, 'oldest_seconds', l.seconds))::text as done
      from late l
     where (select jsonb_object_agg(n.subject, true) from noted n) ? l.subject)   -- a join may go over all pairs
  select count(a.done) from alerted a;
end;
