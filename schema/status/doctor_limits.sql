-- The check of rowbell.doctor for the limits that an installation reaches by growing.

-- Reports each role that has 80 % of the subscriptions, declared types or schedules that it may have. The remedy
-- leaves room for as many again.
create or replace function rowbell.doctor_limits() returns table (problem text, subject text, detail text, remedy text)
language sql stable set search_path = pg_catalog, pg_temp
begin atomic
  with owned (owner, things, amount) as materialized (
    select s.owner, 'subscriptions', count(*) from rowbell.subscriptions s where s.kind <> 'sse' group by s.owner
    union all
    select t.owner, 'declared types', count(*) from rowbell.event_types t where t.published_id is null group by t.owner
    union all
    select t.owner, 'schedules', count(*) from rowbell.timers t where t.cron is not null group by t.owner),
  near as (
    select o.*, i.most_per_owner as most from owned o cross join rowbell.installation i
     where o.amount >= 0.8 * i.most_per_owner
       and to_regrole(quote_ident(o.owner)) is not null and not rowbell.is_operator(o.owner))
  select case when n.amount < n.most then 'limit is near' else 'limit is reached' end,
         format('role %I', n.owner), format('it has %s %s, and may have %s', n.amount, n.things, n.most),
         format('update rowbell.installation set most_per_owner = %s', 2 * max(greatest(n.amount, n.most)) over ())
    from near n;
end;
