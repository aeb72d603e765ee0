-- Permissions on subscriptions. A caller is a role name from rowbell.caller_of.

-- INTERNAL for operator.
-- Two empty functions that serve as privileges: a role has the privilege if it has EXECUTE on the function.
-- administer: manage every subscription, type, event and job of the installation.
create or replace function rowbell.administer() returns void
language sql immutable set search_path = pg_catalog, pg_temp return null;
-- INTERNAL for operator.
-- all_scopes: subscriptions that get the events of every scope.
create or replace function rowbell.all_scopes() returns void
language sql immutable set search_path = pg_catalog, pg_temp return null;

-- True if the role is an operator. False for a dropped role.
-- A role's name that was stored or read can be gone at any time, and the has_*_privilege functions then raise an error.
-- So ask them by OID. They return NULL for what is gone, which must mean no.
create or replace function rowbell.is_operator(caller name) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return has_function_privilege(to_regrole(quote_ident(caller))::oid, 'rowbell.administer()', 'execute') is true;
end $$;

-- True if the caller has the rights of the owner. Nobody has those of a dropped role.
create or replace function rowbell.acts_as(caller name, owner name) returns boolean
language sql stable
return pg_has_role(to_regrole(quote_ident(caller))::oid, to_regrole(quote_ident(owner))::oid, 'usage') is true;

-- Returns how a role can come to change what another one owns.
create or replace function rowbell.owner_advice(caller name, owner name) returns text
language sql stable
return concat(case when to_regrole(quote_ident(owner)) is not null then format('connect as %I, or ', owner) end,
              format('let an operator move all that %I has in Rowbell: select rowbell.reassign_owned(%1$L, %2$L)',
                     owner, caller));

-- Raises an error unless the caller has the rights of the owner. Operators may manage every object, but must not decide
-- what is done with another role's rights. `purpose` completes "with whose rights ...".
create or replace function rowbell.acts_as_check(called text, caller name, owner name, purpose text) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if not rowbell.acts_as(caller, owner) then
    raise exception '%: must be a member of role %, with whose rights %', called, quote_ident(owner),
      concat(purpose, case when called = 'rowbell.set_type_source' then ': ' || rowbell.owner_advice(caller, owner) end)
      using errcode = 'insufficient_privilege';
  end if;
end $$;

-- Members of the owner and operators may change an object. If the owner was dropped, only operators may.
create or replace function rowbell.may_manage(caller name, owner name) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return rowbell.is_operator(caller) or rowbell.acts_as(caller, owner);
end $$;

-- Returns the named subscription if the caller may manage it, otherwise NULL. change: also locks its row. Subscriptions of other owners
-- are never revealed or locked.
create or replace function rowbell.subscription_find(caller name, name text, change boolean default false) returns rowbell.subscriptions
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  found_row rowbell.subscriptions;
begin
  if change then
    select * into found_row from rowbell.subscriptions s
     where s.name = subscription_find.name and rowbell.may_manage(caller, s.owner) for no key update;
  else
    select * into found_row from rowbell.subscriptions s
     where s.name = subscription_find.name and rowbell.may_manage(caller, s.owner);
  end if;
  if not found then
    perform rowbell.refuse_unowned(name);
  end if;
  return found_row;
end $$;

-- The same, but raises an error. The error is identical for unknown names and for subscriptions of other owners.
create or replace function rowbell.subscription_require(caller name, name text, change boolean default false) returns rowbell.subscriptions
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  found_row rowbell.subscriptions := rowbell.subscription_find(caller, name, change);
begin
  if found_row.id is null then
    raise exception 'rowbell: there is no subscription named %', coalesce(quote_literal(name), 'NULL') using errcode = 'undefined_object',
      hint = case when rowbell.is_operator(caller) then 'See rowbell subscription list.'
                  else format('If there is one, it belongs to another role than %I: see rowbell.set_subscription_owner.', caller) end;
  end if;
  return found_row;
end $$;

-- INTERNAL for everybody. Public functions call it with their caller's rights.
-- Reads a text array from a JSON object. Returns NULL if it is absent.
create or replace function rowbell.call_texts(arguments jsonb, key text) returns text[]
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
begin
  return case when jsonb_typeof(arguments -> key) = 'array' then array(select jsonb_array_elements_text(arguments -> key)) end;
end $$;

-- Returns how many more subscriptions the owner may have, or NULL if it has no limit.
create or replace function rowbell.owner_room(owner name) returns int
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  most constant int := (select i.most_per_owner from rowbell.installation i);
begin
  if rowbell.is_operator(owner) then
    return null;
  end if;
  return most - (select count(*)
                   from (select from rowbell.subscriptions s where s.owner = owner_room.owner limit most) as few);
end $$;

-- Raises an error if the owner has reached its limit of subscriptions.
create or replace function rowbell.owner_limit_check(owner name) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  most constant int := (select i.most_per_owner from rowbell.installation i);
begin
  if rowbell.owner_room(owner) <= 0 then
    raise exception 'rowbell: role % has % subscriptions, which is the limit', quote_ident(owner), most
      using errcode = 'configuration_limit_exceeded', hint = 'The limit is rowbell.installation.most_per_owner.';
  end if;
end $$;

-- Validates a scope from a caller and returns its stored form. NULL stays NULL.
create or replace function rowbell.scope_named(scope text) returns text
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
begin
  if scope in ('', '*') then
    raise exception 'rowbell: the scope may not be %', quote_literal(scope) using errcode = 'invalid_parameter_value',
      hint = 'Rowbell reserves * and the empty text, so that no tenant''s name can mean every scope.';
  end if;
  return rowbell.scope_of(scope);
end $$;

-- True if the rows of some published table belong to tenants.
create or replace function rowbell.tables_have_scopes() returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return exists (select from rowbell.published p where p.scope is not null or p.tenant is not null);
end $$;

-- Raises an error unless a call gives either a scope or all_scopes, so that a tenant that is NULL by problem never
-- means all tenants. With `may_omit`, the call may give neither.
create or replace function rowbell.scope_choice_check(called text, scope text, all_scopes boolean, may_omit boolean)
returns void
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
begin
  if all_scopes and scope is not null then
    raise exception '%: give a scope, or all_scopes, not both', called using errcode = 'invalid_parameter_value';
  end if;
  if scope is null and not coalesce(all_scopes, false) and not may_omit then
    raise exception '%: the scope is missing', called using errcode = 'invalid_parameter_value',
      hint = 'Give a scope. For every scope, pass all_scopes => true, or "all_scopes": true in a change.';
  end if;
end $$;

-- Returns the stored scope of a subscription; NULL means all scopes, which needs that privilege. Only an operator may
-- give neither a scope nor all_scopes, and only with `may_omit`.
create or replace function rowbell.subscription_scope(caller name, scope text, all_scopes boolean, may_omit boolean)
returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.scope_choice_check('rowbell', scope, all_scopes, may_omit and rowbell.is_operator(caller));
  if scope is null and not has_function_privilege(caller, 'rowbell.all_scopes()', 'execute') then
    raise exception 'rowbell: role % may not subscribe to all scopes', quote_ident(caller) using errcode = 'insufficient_privilege',
      hint = format('Give a scope, or ask the owner of the schema to run: grant execute on function rowbell.all_scopes() to %I.', caller);
  end if;
  return rowbell.scope_named(scope);
end $$;
