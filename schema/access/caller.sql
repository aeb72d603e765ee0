-- Identifies the caller of a read-only function. A call (calls.sql) is an INSERT, which read-only transactions and standbys refuse.
-- Instead, a SECURITY INVOKER function reads this view. It gets current_user and a ticket that is valid for this transaction of this
-- session, and passes both to a SECURITY DEFINER function, which checks them with rowbell.caller_is. Only the view's owner can read the
-- signing key, so a ticket for another role cannot be forged.
create or replace view rowbell.caller with (security_barrier) as
  select current_user as name,
         encode(sha256(convert_to(format('%s/%s/%s/%s', k.key, current_user, pg_backend_pid(), extract(epoch from now())), 'UTF8')), 'hex') as ticket
    from rowbell.caller_key k;

create or replace function rowbell.caller_is(name name, ticket text) returns boolean
language plpgsql stable as $$
begin
  return coalesce(ticket = encode(sha256(convert_to(format('%s/%s/%s/%s', k.key, name, pg_backend_pid(), extract(epoch from now())), 'UTF8')), 'hex'), false)
    from rowbell.caller_key k;
end $$;

-- The same as one text: the ticket, then the name. It is the default of an argument where a call would cost too much. It runs as the
-- caller, so every name is qualified.
create or replace function rowbell.caller_ticket() returns text
language plpgsql stable as $$
begin
  return (select pg_catalog.concat(c.ticket, c.name) from rowbell.caller c);
end $$;

-- The role that got this result of rowbell.caller_ticket. Raises an error if it is forged or from another transaction.
create or replace function rowbell.caller_of(ticket text) returns name
language plpgsql stable as $$
begin
  if rowbell.caller_is(substr(ticket, 65), left(ticket, 64)) then
    return substr(ticket, 65);
  end if;
  raise exception 'rowbell: the ticket is not valid' using errcode = 'insufficient_privilege', hint = 'Leave this argument out.';
end $$;
