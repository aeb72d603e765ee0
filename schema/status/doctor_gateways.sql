-- What the gateways report (gateway/report.h), and the checks of rowbell.doctor for them.

-- INTERNAL for operator.
-- Returns a row for each running gateway that has a heartbeat. The counts are those of the last ten minutes.
--   listen    the address at which it serves browsers
--   state     turning away, behind or serving
--   refused   clients whose credential was missing or not accepted
--   deferred  clients that were asked to retry, because the gateway was full or could not check their credential
create or replace function rowbell.gateway_reports()
returns table (host text, pid int, state text, clients bigint, lag_seconds bigint, resets bigint, refused bigint,
               deferred bigint, auth_failing_seconds bigint, listen text)
language sql stable security definer set search_path = pg_catalog, pg_temp
begin atomic
  select p.host, p.pid,
         case when r.auth_failing_seconds > 0 then 'turning away'
              when r.lag_seconds > :STREAM_BEHIND_SECONDS then 'behind'
              else 'serving' end,
         r.clients, r.lag_seconds, r.resets, r.refused, r.deferred, r.auth_failing_seconds,
         substring(h.gauges, '(?n)^listen ([!-~]+)$')
    from rowbell.processes p join rowbell.heartbeats h using (program, host, pid, started_at)
   cross join jsonb_to_record((select coalesce(jsonb_object_agg(m[1], m[2]), '{}')
                                 from regexp_matches(h.gauges, '^([a-z_]+) ([0-9]{1,15})$', 'gn') m))
              as r (clients bigint, lag_seconds bigint, resets bigint, refused bigint, deferred bigint,
                    auth_failing_seconds bigint)
   where p.program = 'rowbell-gateway';
end;

-- A stream that browsers have used, and cannot use now. The last gateways' heartbeats stay until another one starts.
create or replace function rowbell.doctor_gateways() returns setof rowbell.finding
language sql stable set search_path = pg_catalog, pg_temp
begin atomic
  select 'no process', null, 'rowbell-gateway', 'none is connected since ' || date_trunc('second', last.seen_at),
         rowbell.process_remedy('start', 'rowbell-gateway', variant => 'gateway')
    from (select max(h.seen_at) as seen_at from rowbell.heartbeats h where h.program = 'rowbell-gateway') last
   where last.seen_at is not null and exists (select from rowbell.streams t where t.state <> 'off')
     and not exists (select from rowbell.stream_gateways()) and not rowbell.is_logical_copy()
  union all
  select 'browsers are turned away', null,
         string_agg(format('rowbell-gateway %s on %s', g.pid, g.host), ', ' order by g.host, g.pid),
         format('the callout or the JWK Set has failed for %s s, and nobody was admitted', max(g.auth_failing_seconds)),
         rowbell.process_remedy('logs', 'rowbell-gateway')
    from rowbell.gateway_reports() g where g.auth_failing_seconds > 0 having count(*) > 0
  union all
  -- Other causes of a lag are found as `backlog` or `no process`.
  select 'pages are behind', 'subscription', f.name,
         format('it %s changes since %s', case f.state when 'active' then 'retries' else 'holds' end,
                date_trunc('second', f.parked_since)),
         case f.state
           when 'active' then rowbell.remedy_of(
             command => array['job', 'list', '--subscription', f.name, '--state', 'waiting'])
           else rowbell.remedy_of(command => array['subscription', 'resume', f.name], variant => 'paused') end
    from rowbell.stream_feeders() f
   where f.parked_since < now() - :STREAM_BEHIND_SECONDS * interval '1 s'
     and exists (select from rowbell.streams t where t.state <> 'off')
     and exists (select from rowbell.stream_gateways());
end;
