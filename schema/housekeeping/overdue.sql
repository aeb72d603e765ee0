-- Acts on trouble that has lasted too long: a webhook that only fails, work that nobody takes.

-- Disables webhooks that have only failed for older_ms, holds their jobs and raises an alert for each. Returns the
-- number of these webhooks. The period starts again when a webhook is resumed.
create or replace function rowbell.disable_failing(older_ms bigint) returns bigint
language sql security definer set search_path = pg_catalog, pg_temp
begin atomic
  with gone as (
    update rowbell.subscriptions s set state = 'disabled'
      from rowbell.subscription_state h
     where h.subscription_id = s.id and s.kind = 'webhook' and s.state = 'active'
       and h.failing_since < now() - older_ms * interval '1 millisecond'
       and s.id = any (array(   -- skips locked subscriptions
             select k.id from rowbell.subscriptions k join rowbell.subscription_state f on f.subscription_id = k.id
              where k.kind = 'webhook' and k.state = 'active'
                and f.failing_since < now() - older_ms * interval '1 millisecond'
                for update of k skip locked))
    returning s.name, h.failing_since, h.last_error),
  alerted as (
    select rowbell.alert('rowbell.subscription.disabled', 'subscription/' || g.name,
                         jsonb_build_object('subscription', g.name, 'reason', 'no success since ' || g.failing_since,
                                            'error', g.last_error))::text as done
      from gone g)
  select count(a.done) from alerted a;
end;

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
  late as (
    select 'events' as subject, extract(epoch from now() - e.occurred_at)::int as seconds
      from (select v.occurred_at from rowbell.events v
             where v.fanned_out_at is null and v.poisoned_at is null and v.retry_at is null order by v.seq limit 1) e
     where e.occurred_at < now() - events_ms * interval '1 millisecond'
    union all
    select 'subscription/' || s.name, extract(epoch from now() - o.occurred_at)::int
      from ids i
     cross join lateral (select k.id, k.name from rowbell.subscriptions k
                          where k.id = i.id and k.state = 'active' limit 1) s
      left join lateral (select t.failing_since from rowbell.subscription_state t
                          where t.subscription_id = s.id limit 1) h on true
     cross join lateral (
       select (select e.occurred_at from rowbell.events e where e.seq = j.event_seq limit 1) as occurred_at
         from rowbell.jobs j
        where j.subscription_id = s.id
          and (j.uncounted > j.lost and j.lease_until > now()) is not true   -- a postponed job that runs is not late
        order by j.event_seq limit 1) o
     where o.occurred_at < now() - jobs_ms * interval '1 millisecond' and h.failing_since is null),
  noted as (
    insert into rowbell.backlog_alerts (subject) select l.subject from late l on conflict do nothing returning subject),
  alerted as (
    select rowbell.alert('rowbell.backlog', l.subject,
                         jsonb_build_object('what', l.subject, 'oldest_seconds', l.seconds))::text as done
      from late l
     where (select jsonb_object_agg(n.subject, true) from noted n) ? l.subject)   -- a join may go over all pairs
  select count(a.done) from alerted a;
end;
