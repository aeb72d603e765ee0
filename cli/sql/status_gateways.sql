-- What the running gateways report (schema/status/doctor_gateways.sql). Rows: one each. Locks: none.
select g.host, g.pid, g.listen, g.state, g.clients, g.lag_seconds, g.resets, g.refused, g.deferred
  from rowbell.gateway_reports() g
 order by g.host, g.pid;
