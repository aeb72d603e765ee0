-- Subscriptions, event types, timers and schedules name their owner. After a restore under another login, or after a
-- role was renamed or dropped, that name is no role. These functions hand such objects over.

-- Moves the timers and schedules of one role to another, and returns their number.
create or replace function rowbell.reassign_timers(caller name, old_owner name, new_owner name) returns bigint
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  shared_key text;
  dropped    bigint;
  moved      bigint;
begin
  if not exists (select from rowbell.timers t where t.owner = old_owner) then
    return 0;
  end if;
  perform rowbell.acts_as_check('rowbell.reassign_owned', caller, new_owner, 'the timers will fire');
  perform rowbell.timer_check_owner('rowbell.reassign_owned', new_owner);

  -- If the old role is gone, the application has set these keys again under its new login, which replaces a timer.
  with replaced as (
    delete from rowbell.timers t using rowbell.timers newer
     where t.owner = old_owner and newer.owner = new_owner
       and newer.key = t.key and coalesce(newer.scope, '') = coalesce(t.scope, '')
    returning t.key)
  select min(r.key), count(*) into shared_key, dropped from replaced r;
  if dropped > 0 and to_regrole(quote_ident(old_owner)) is not null then
    raise exception 'rowbell.reassign_owned: both roles have a timer or schedule with the key %',
      quote_literal(shared_key) using errcode = 'duplicate_object', hint = 'Cancel one of the two first.';
  elsif dropped > 0 then
    raise warning 'rowbell.reassign_owned: % of the timers and schedules, such as %, are replaced by those of role %',
      dropped, quote_literal(shared_key), quote_ident(new_owner);
  end if;

  -- A timer that has failed is due again at once.
  update rowbell.timers t
     set owner = new_owner, error = null, due_at = case when t.error is null then t.due_at else clock_timestamp() end
   where t.owner = old_owner;
  get diagnostics moved = row_count;
  return moved;
end $$;

-- PUBLIC for record, subscribe, index, operator.
-- Gives all subscriptions, event types, timers and schedules of one role to another, and returns their number. The old
-- role need not exist. The caller must be an operator, or a member of both roles.
-- ticket: internal; its default names the caller.
create or replace function rowbell.reassign_owned(old_owner name, new_owner name,
                                                  ticket text default rowbell.caller_ticket())
returns bigint language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  caller constant name := rowbell.caller_of(ticket);
  most   constant int := (select i.most_per_owner from rowbell.installation i);
  moved  bigint;
  subscription_name text;
begin
  if old_owner is null or not exists (select from pg_roles r where r.rolname = new_owner) then
    raise exception 'rowbell.reassign_owned: there is no role %',
      case when old_owner is null or new_owner is null then 'NULL' else quote_ident(new_owner) end
      using errcode = 'undefined_object', hint = 'Give the names without SQL quotes.';
  elsif not (rowbell.may_manage(caller, old_owner) and rowbell.may_manage(caller, new_owner)) then
    raise exception 'rowbell.reassign_owned: must be an operator, or a member of the roles % and %',
      quote_ident(old_owner), quote_ident(new_owner) using errcode = 'insufficient_privilege';
  elsif old_owner = new_owner then
    return 0;
  end if;

  update rowbell.event_types t set owner = new_owner where t.owner = old_owner;
  get diagnostics moved = row_count;
  -- The webhooks keep the bodies of types, whoever owns these.
  update rowbell.type_bodies b set roles = b.roles || new_owner
   where old_owner = any (b.roles) and new_owner <> all (b.roles);
  for subscription_name in select s.name from rowbell.subscriptions s where s.owner = old_owner order by s.id loop
    perform rowbell.subscription_give(caller, subscription_name, new_owner);
    moved := moved + 1;
  end loop;
  -- Its links would show no endpoints, and customers would add them again.
  delete from rowbell.portal_links l where l.owner = old_owner;
  update rowbell.removed_endpoints r set owner = new_owner where r.owner = old_owner;
  -- The right to private types moves with them. Setting `types` computes the worker's routes again.
  update rowbell.subscriptions s set chosen_by = new_owner, types = s.types
   where s.chosen_by = old_owner and rowbell.may_manage(caller, s.owner);
  moved := moved + rowbell.reassign_timers(caller, old_owner, new_owner);

  if not rowbell.is_operator(new_owner) and most < greatest(
       (select count(*) from rowbell.event_types t where t.owner = new_owner and t.published_id is null),
       (select count(*) from rowbell.timers t where t.owner = new_owner and t.cron is not null)) then
    raise exception 'rowbell.reassign_owned: role % would have more than % types or schedules, which is the limit',
      quote_ident(new_owner), most
      using errcode = 'configuration_limit_exceeded', hint = 'The limit is rowbell.installation.most_per_owner.';
  end if;
  return moved;
end $$;
