-- Identifies the caller of a SECURITY DEFINER function. Such a function cannot ask PostgreSQL: its current_user is its
-- owner, and session_user may be a superuser while autovacuum or another function runs untrusted code.
--
-- So it has the argument `ticket text default rowbell.caller_ticket()`. PostgreSQL evaluates a default as the caller,
-- and rowbell.caller_of turns the ticket into the caller's name. A function that takes a value from a sequence also has
-- the argument `kept` (lastval.sql).
--
-- A ticket is 64 random characters and a role's name. Its proof is an open cursor, whose query names the ticket and can
-- be opened only by that role. caller_of closes the cursor, so a ticket is valid once, in the transaction that made it.
-- No table has a part in this, because a dump or a member of pg_read_all_data would show it.
--
-- A public function whose signature has no ticket, or that has work to do with the caller's rights, calls functions
-- named NAME_as. Every role may execute these, so that one grant of the public function is enough. Therefore each of
-- them checks that grant before it acts, and is safe when it is called alone or out of order.

-- INTERNAL for everybody. A role can make only its own tickets.
-- Raises an error unless the current role is `caller` or Rowbell's owner, and its transaction began at `began`.
-- It is declared immutable so that the planner calls it, before a cursor exists. A session can keep a plan and open it
-- again under another role; `began` makes such a plan useless in other transactions.
create or replace function rowbell.ticket_check(caller name, began numeric, digest text) returns void
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
begin
  if began = extract(epoch from now()) then
    if caller = current_user then
      return;
    elsif pg_has_role(f.proowner, 'usage') from pg_proc f where f.oid = 'rowbell.ticket_check'::regproc then
      return;
    end if;
  end if;
  raise exception 'rowbell: role % cannot make this ticket', current_user using errcode = 'insufficient_privilege';
end $$;

-- INTERNAL for everybody. A role can make only its own tickets.
-- Returns the query of a ticket's cursor, such as: select rowbell.ticket_check('app', '1767225600.000001', '9f86...')
-- Every role of the session can read it in pg_cursors, so it has only a digest of the random part.
create or replace function rowbell.ticket_query(ticket text) returns text
language sql stable   -- a strict function would not be inlined, and be planned in each transaction
return case when ticket is not null then
  format('select rowbell.ticket_check(%L, %L, %L)', substr(ticket, 65), extract(epoch from now()),
         encode(sha256(convert_to(left(ticket, 64), 'UTF8')), 'hex')) end;

-- Returns the name of the cursor that proves a ticket, or NULL if the ticket is not valid.
create or replace function rowbell.ticket_cursor(ticket text) returns text
language plpgsql as $$
declare
  query constant text := rowbell.ticket_query(ticket);
begin
  return (select c.name from pg_cursors c where c.statement = query limit 1);
end $$;

-- INTERNAL for everybody. A role can make only its own tickets.
-- Returns a new ticket of the current role. Rowbell's owner may name any role, as the portal does for a link's owner.
-- Make a ticket only in the call that uses it: until then, its cursor stays open in the application's transaction.
-- The result has the collation of a name, and would impose it on all texts in that call, which then use no index. So
-- add `collate "default"`, or use a function that takes no name, such as link_ticket.
create or replace function rowbell.ticket_of(role name) returns text
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  ticket constant text := encode(sha256(uuid_send(gen_random_uuid())), 'hex') || role;
  proof  refcursor;
begin
  open proof no scroll for execute rowbell.ticket_query(ticket);
  return ticket;
end $$;

-- The caller's name, and the random part of a new ticket. An upgrade locks this view, so a call waits here, and then
-- enters the function of the new release.
create or replace view rowbell.caller as
  select current_user as name, left(rowbell.ticket_of(current_user), 64) collate "default" as ticket;

-- INTERNAL for everybody. A role can make only its own tickets.
-- Returns a new ticket of the caller. It runs as the caller, so every name is qualified.
create or replace function rowbell.caller_ticket() returns text
language plpgsql as $$
begin
  lock rowbell.caller in access share mode;   -- reading it costs more, and table_admit forbids that
  return rowbell.ticket_of(current_user);
end $$;

-- Uses a ticket up, and returns its role. Raises an error if it is forged, used, or from another transaction.
create or replace function rowbell.caller_of(ticket text) returns name
language plpgsql as $$
declare
  proof constant refcursor := rowbell.ticket_cursor(ticket);
begin
  if proof is null then
    raise exception 'rowbell: the ticket is not valid' using errcode = 'insufficient_privilege',
      hint = 'Leave this argument out.';
  end if;
  close proof;
  return substr(ticket, 65);
end $$;

-- Returns `caller`, or raises an error unless that role may execute the function `granted`.
create or replace function rowbell.caller_granted(caller name, granted regproc) returns name
language plpgsql stable as $$
begin
  if has_function_privilege(caller, granted::oid, 'execute') is not true then
    raise exception 'permission denied for function %', granted using errcode = 'insufficient_privilege',
      hint = format('Use a login that is %s: see docs/setup/roles.md.', coalesce((
        select 'a member of ' || string_agg(r.rolname, ' or ' order by r.rolname)
          from pg_proc f cross join aclexplode(f.proacl) a join pg_roles r on r.oid = a.grantee
         where f.oid = granted and r.oid <> f.proowner and r.rolname ^@ 'rowbell_'), 'the owner of Rowbell''s schema'));
  end if;
  return caller;
end $$;

-- Uses a ticket up, and returns its role. Raises an error unless that role may execute the function `granted`.
create or replace function rowbell.caller_of(ticket text, granted regproc) returns name
language plpgsql as $$
begin
  return rowbell.caller_granted(rowbell.caller_of(ticket), granted);
end $$;
