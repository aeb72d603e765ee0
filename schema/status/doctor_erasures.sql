-- Returns the findings of rowbell.doctor about erasures.
create or replace function rowbell.doctor_erasures() returns setof rowbell.finding
language sql stable set search_path = pg_catalog, pg_temp
begin atomic
  select 'erasure is incomplete', 'scope', coalesce(n.scope, '*'),
         concat('an erasure', ' of ' || n.subject, case when n.digest is not null then ' by a text' end, ' began at ',
                to_char(max(n.began_at) at time zone 'UTC', 'YYYY-MM-DD HH24:MI "UTC"'), ', and has not ended'),
         rowbell.remedy_of(command => rowbell.erase_command(n.scope, n.subject, n.digest is not null))
    from rowbell.erasures n group by n.scope, n.subject, n.digest;
end;
