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

-- Returns what a plan adds to a hint that advises a command: the next apply would undo that command. Otherwise NULL.
create or replace function rowbell.rehearsal_hint() returns text
language sql stable
return case when rowbell.is_rehearsal() then ' If a file declares it, change its entry there instead.' end;
