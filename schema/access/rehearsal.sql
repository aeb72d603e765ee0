-- A plan carries out its steps and undoes them (apply/plan_rehearsal.sql). Work that checks nothing is left out of such
-- a rehearsal if it is slow or makes others wait.

-- True during a rehearsal. Call it only with the rights of the schema's owner: any role can change the setting, but no
-- other can make that role's ticket.
create or replace function rowbell.is_rehearsal() returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  ticket constant text := current_setting('rowbell.rehearsal', true);
begin
  return case when substr(ticket, 65) = current_user then rowbell.ticket_cursor(ticket) is not null else false end;
end $$;
