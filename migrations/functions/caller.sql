-- Identifies the caller of a read-only function. A call (calls.sql) is an INSERT, which read-only transactions and standbys refuse.
-- Instead, a SECURITY INVOKER function reads this view. It gets current_user and a ticket that is valid for this transaction of this
-- session, and passes both to a SECURITY DEFINER function, which checks them with rowbell.caller_is. Only the view's owner can read the
-- signing key, so a ticket for another role cannot be forged.
create or replace view rowbell.caller with (security_barrier) as
  select current_user as name,
         encode(sha256(convert_to(format('%s/%s/%s/%s', k.key, current_user, pg_backend_pid(), extract(epoch from now())), 'UTF8')), 'hex') as ticket
    from rowbell.caller_key k;

create or replace function rowbell.caller_is(name name, ticket text) returns boolean
language sql stable
begin atomic
  select coalesce(ticket = encode(sha256(convert_to(format('%s/%s/%s/%s', k.key, name, pg_backend_pid(), extract(epoch from now())), 'UTF8')), 'hex'), false)
    from rowbell.caller_key k;
end;
