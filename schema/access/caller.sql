-- Identifies the caller of a SECURITY DEFINER function. Such a function cannot ask PostgreSQL: its current_user is its
-- owner, and session_user may be a superuser while autovacuum or another function runs untrusted code.
--
-- So it has the argument `ticket text default rowbell.caller_ticket()`. PostgreSQL evaluates a default as the caller,
-- and rowbell.caller_of turns the ticket into the caller's name. A ticket is valid for one transaction of one session.
-- Only the schema's owner can read the key that signs it. A function that takes a value from a sequence also has the
-- argument `kept` (lastval.sql).
--
-- A public function whose signature has no ticket, or that has work to do with the caller's rights, calls functions
-- named NAME_as. Every role may execute these, so that one grant of the public function is enough. Therefore each of
-- them checks that grant before it acts, and is safe when it is called alone or out of order.
create or replace view rowbell.caller with (security_barrier) as
  select current_user as name,
         encode(sha256(convert_to(format('%s/%s/%s/%s', k.key, current_user, pg_backend_pid(), extract(epoch from now())), 'UTF8')), 'hex') as ticket
    from rowbell.caller_key k;

-- Returns the signature and the name of the caller as one text. It runs as the caller, so every name is qualified.
create or replace function rowbell.caller_ticket() returns text
language plpgsql stable as $$
begin
  return coalesce((select pg_catalog.concat(c.ticket, c.name) from rowbell.caller c), rowbell.caller_first_ticket());
end $$;

-- Makes the signing key if it is missing, as it is in a schema that was loaded without its data. While a whole dump
-- is restored, the table has no index yet, and its row is still to come.
create or replace function rowbell.caller_key_make() returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
  insert into rowbell.caller_key (singleton)
    select true from pg_index i where i.indrelid = 'rowbell.caller_key'::regclass on conflict do nothing;
end $$;

-- Returns the first ticket of such a schema. Only a volatile function can see the key that it has made.
create or replace function rowbell.caller_first_ticket() returns text
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.caller_key_make();
  return (select c.ticket || c.name from rowbell.caller c);
end $$;

-- Returns the ticket that a role would get. With it, the portal calls functions as the owner of a link.
create or replace function rowbell.ticket_of(role name) returns text
language sql stable
return (select encode(sha256(convert_to(format('%s/%s/%s/%s', k.key, role, pg_backend_pid(), extract(epoch from now())),
                                        'UTF8')), 'hex') || role::text collate "default"
          from rowbell.caller_key k);

-- Returns the role that got this ticket. Raises an error if it is forged or from another transaction.
create or replace function rowbell.caller_of(ticket text) returns name
language plpgsql stable as $$
declare
  caller constant name := substr(ticket, 65);
begin
  if left(ticket, 64) = encode(sha256(convert_to(format('%s/%s/%s/%s', k.key, caller, pg_backend_pid(), extract(epoch from now())), 'UTF8')), 'hex')
       from rowbell.caller_key k then
    return caller;
  end if;
  raise exception 'rowbell: the ticket is not valid' using errcode = 'insufficient_privilege', hint = 'Leave this argument out.';
end $$;

-- Returns the role that got this ticket, or raises an error unless that role may execute the function `granted`.
create or replace function rowbell.caller_of(ticket text, granted regproc) returns name
language plpgsql stable as $$
declare
  caller constant name := rowbell.caller_of(ticket);
begin
  if has_function_privilege(caller, granted::oid, 'execute') is not true then
    raise exception 'permission denied for function %', granted using errcode = 'insufficient_privilege';
  end if;
  return caller;
end $$;
