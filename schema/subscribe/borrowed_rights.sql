-- A subscription reads with its owner's rights. An operator may change it without being a member of that role, but
-- must learn nothing by that (docs/setup/security.md, "Stored data"). values_check and index_checked refuse what would
-- read at once. This file is about reads that are under way, or still to come.

-- Raises an error if a change makes a running backfill send keys that the caller may not read.
create or replace function rowbell.borrowed_backfill_check(
  caller name, was rowbell.subscriptions, stored rowbell.subscriptions)
returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  widens constant boolean :=
    was.scope is not null and was.scope is distinct from stored.scope
    or was.condition is not null and was.condition::text is distinct from stored.condition::text;
  closed regclass;
begin
  if not widens and was.owner = stored.owner then
    return;
  end if;
  -- The table need not have a route: the types can be changed back before the next step.
  select p.relation into closed
    from rowbell.index_walks w join rowbell.published_tables() p on p.id = w.published_id
   where w.subscription_id = stored.id and w.phase <> 'done' and not rowbell.may_read_keys(caller, p)
     and (widens or not rowbell.may_read_keys(was.owner, p))
   limit 1;
  if found then
    raise exception 'rowbell: a backfill of % is under way: must be a member of role %, or be allowed to read the '
                    'keys of table %', stored.name, quote_ident(stored.owner), coalesce(closed::text, 'that it sends')
      using errcode = 'insufficient_privilege', hint = 'Wait for the backfill, or cancel it.';
  end if;
end $$;

-- Refuses a change of what a subscription with objects sends, or where. No option asks for objects, so any other
-- subscription can get one later: by a new type, or by a retry. It notes the caller, for rowbell.document_denied.
create or replace function rowbell.borrowed_objects_check(
  caller name, was rowbell.subscriptions, stored rowbell.subscriptions)
returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if rowbell.kind_events(stored.kind) = 'rows' or rowbell.change_only_tunes(was, stored) then
    return;
  end if;
  -- If a worker lost its object types, the error texts of the other jobs that it holds would be kept.
  if rowbell.gets_objects(stored)
     or stored.kind = 'worker' and rowbell.gets_objects(was) and to_regrole(quote_ident(stored.owner)) is not null then
    perform rowbell.acts_as_check('rowbell', caller, stored.owner,
                                  format('subscription %s reads objects', stored.name));
  end if;
  update rowbell.subscriptions s set changed_by = array_remove(s.changed_by, caller) || caller where s.id = was.id;
end $$;

-- Checks a change of a subscription or of its owner, just after it was stored. `was` is its previous row.
create or replace function rowbell.borrowed_rights_check(caller name, was rowbell.subscriptions) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  stored constant rowbell.subscriptions := (select s from rowbell.subscriptions s where s.id = was.id);
begin
  if rowbell.acts_as(caller, stored.owner) then
    return;
  end if;
  perform rowbell.borrowed_backfill_check(caller, was, stored);
  perform rowbell.borrowed_objects_check(caller, was, stored);
  -- Without include, the error texts of the jobs that workers hold would be kept.
  if stored.kind = 'worker' and was.settings ? 'include' and not stored.settings ? 'include'
     and to_regrole(quote_ident(stored.owner)) is not null then
    perform rowbell.acts_as_check('rowbell', caller, stored.owner,
                                  format('subscription %s reads row values', stored.name));
  end if;
  -- A condition that has no table yet may be meant for domain events, so values_check has accepted it.
  if rowbell.values_columns(stored) <> '{}'
     and (stored.owner, stored.types, stored.scope, stored.condition::text)
         is distinct from (was.owner, was.types, was.scope, was.condition::text) then
    update rowbell.subscriptions s set steered_by = array_remove(s.steered_by, caller) || caller where s.id = was.id;
  end if;
end $$;

-- A member of the owner who sets the condition, even to what it was, makes it the owner's choice. One who sets the
-- types accepts the changes of operators.
create or replace function rowbell.changes_adopt(caller name, was rowbell.subscriptions, changes jsonb) returns void
language sql set search_path = pg_catalog, pg_temp
begin atomic
  update rowbell.subscriptions s set steered_by = null
   where s.id = (was).id and changes ? 'condition' and s.steered_by is not null and rowbell.acts_as(caller, s.owner);
  update rowbell.subscriptions s set changed_by = null
   where s.id = (was).id and changes ? 'types' and s.changed_by is not null and rowbell.acts_as(caller, s.owner);
end;
