-- The remedies that act on a process depend on what runs it. Each heartbeat names that (common/daemon/supervisor.h).

-- Returns what runs a program. Heartbeats outlast their processes. If the program has had none for a day, the newest
-- of any program decides. NULL: unknown, as for a process that was started by hand.
create or replace function rowbell.supervisor_of(program text) returns text
language sql stable
return (select substring(h.gauges, '(?n)^supervisor ([a-z-]+)$') from rowbell.heartbeats h
         order by h.program = supervisor_of.program and h.seen_at > now() - interval '1 day' desc, h.seen_at desc
         limit 1);

-- Returns the remedy for a program such as rowbell-relay. Its `quote` says where to run it, and ends the advice.
-- action: start, upgrade, stop, logs, settings, or redis, which starts the program's Redis.
-- Each command begins with `rowbell` or `sudo`, by which callers of rowbell.doctor tell it from SQL.
create or replace function rowbell.process_remedy(action text, program text, variant text default '')
returns rowbell.remedy
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  supervisor constant text := rowbell.supervisor_of(program);
  service    constant text := substring(program, '^rowbell-(.*)');
  shell      text;
  place      text;
begin
  if supervisor = 'compose' then
    place := 'Run this in the folder of docker-compose.yml.';
    shell := case action when 'start' then 'sudo docker compose start ' || service
                         when 'redis' then 'sudo docker compose start redis'
                         when 'upgrade' then 'sudo docker compose up --detach --build'
                         when 'stop' then 'sudo docker compose stop ' || service
                         when 'logs' then 'sudo docker compose logs --tail 50 ' || service
                         when 'settings' then 'sudo editor docker-compose.yml' end;
  elsif action = 'redis' then
    place := 'Run this on the machine of Redis.';
    shell := 'sudo systemctl start redis-server';
  elsif supervisor = 'serve-unit' then
    shell := case action when 'stop' then 'sudo systemctl stop rowbell-serve'
                         when 'logs' then 'sudo journalctl --unit rowbell-serve --lines 50'
                         when 'settings' then 'sudo editor /etc/rowbell/rowbell.env'
                         else 'sudo systemctl restart rowbell-serve' end;
  elsif supervisor = 'serve' then
    -- Only its owner knows how it was started.
    place := 'It runs under `rowbell serve`: ' || case action
      when 'stop' then 'stop that, or its container.'
      when 'logs' then 'read the output of that, or of its container. Run this with the same variables.'
      when 'settings' then 'start that again with the new variables.'
      else 'start that again as before, or restart its container.' end;
    shell := case action when 'stop' then 'rowbell status' when 'logs' then 'rowbell check ' || service
                         else 'rowbell serve' end;
  else
    place := case when supervisor is distinct from 'systemd'
                  then 'Without systemd, do the same with its container or Deployment, or with `rowbell serve`.' end;
    shell := format(case action when 'start' then 'sudo systemctl start %1$s@1'
                                when 'upgrade' then 'sudo systemctl restart ''%1$s@*'''
                                when 'stop' then 'sudo systemctl stop ''%1$s@*'''
                                when 'logs' then 'sudo journalctl --unit ''%1$s@*'' --lines 50'
                                when 'settings' then 'sudo editor /etc/rowbell/%2$s.env' end, program, service);
  end if;
  if supervisor ^@ 'serve' and (action, service) = ('start', 'gateway') then
    place := concat_ws(' ', place, 'A gateway runs only if ROWBELL_AUTH is set.');
  end if;
  return rowbell.remedy_of(shell => shell, variant => variant, quote => ' ' || place);
end $$;
