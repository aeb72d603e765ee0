-- Subscriptions and types have had owners since version 11. This step gives the older ones to the role in `migrate --owner` (the setting
-- rowbell.owner). It runs last, so that it judges by today's rules and grants. If the upgrade would take something from an application
-- and no flag has decided about it, it lists each such object and fails, which undoes the whole migration.
do $$
declare
  crossing  constant boolean := current_setting('rowbell.upgraded_from')::int between 1 and 10;
  new_owner constant name := nullif(current_setting('rowbell.owner', true), '');
  trusted   constant name[] := string_to_array(current_setting('rowbell.trusted', true), ',')::name[] || new_owner;
  ours      constant name := current_user;
  item      record;
  to_trust  name[] := '{}';
  untrusted name[] := '{}';
  grantee   name;
  unowned   boolean := false;
  unread    boolean := false;   -- an active index may not read its table
  applications name[];
begin
  if not crossing and (new_owner is null or not exists (select from rowbell.unowned())) then
    return;
  end if;
  applications := rowbell.applications();

  -- Without applications, only an index needs an owner: it reads with that role's rights, and rowbell_owner has none.
  for item in
      select * from rowbell.unowned() u
       where new_owner is not null or applications <> '{}' or u.kind = 'index' and ours = 'rowbell_owner' order by u.kind, u.name loop
    if new_owner is null then
      raise warning '% % needs an owner', item.kind, item.name;
      unowned := true;
    else
      raise warning '% % goes to %', item.kind, item.name, quote_ident(new_owner);
      update rowbell.event_types t set owner = new_owner where item.kind = 'type' and t.type = item.name;
      update rowbell.subscriptions s set owner = new_owner where item.kind <> 'type' and s.name = item.name;
    end if;
  end loop;

  -- Every application had these rights. Grants on functions stay in this database, unlike memberships.
  if not pg_has_role(new_owner, ours, 'usage') then
    raise warning 'role % keeps the rights to publish its tables, to add indexes, and to subscribe to all scopes', quote_ident(new_owner);
    execute format('grant execute on function rowbell.publish, rowbell.unpublish, rowbell.add_index, rowbell.rebuild_index, '
                   'rowbell.all_scopes to %I', new_owner);
  end if;
  for item in
      select p.relation, c.relowner::regrole as owner from rowbell.published_tables() p join pg_class c on c.oid = p.relation
       where not unowned and not has_function_privilege(c.relowner, 'rowbell.unpublish(regclass)', 'execute') order by p.name loop
    raise warning 'table % stays published, but its owner needs a grant to publish it again: grant execute on function rowbell.publish, '
                  'rowbell.unpublish to %', item.relation, item.owner;
  end loop;

  -- A paused index reads nothing, so it can wait for its decision.
  for item in select * from rowbell.unread_indexes() f where f.untrusted is not null or not unowned order by f.subscription, f.problem loop
    if item.untrusted = any (trusted) then
      to_trust := to_trust || item.untrusted;
      continue;
    end if;
    raise warning 'index %: %', item.subscription, item.problem;
    if item.state = 'active' then
      unread := true;
      untrusted := untrusted || item.untrusted;
    end if;
  end loop;
  untrusted := array(select distinct r from unnest(untrusted) r where r is not null order by r);
  if unowned or unread then
    raise exception 'the objects above need a decision, and nothing was changed' using errcode = 'object_not_in_prerequisite_state',
      hint = concat_ws('; ',
        case when unowned then
          format('add --owner ROLE to give them to your application''s role%s, and to trust that role if it owns an indexed table',
                 ' (' || nullif(array_to_string(applications[1:5], ', '), '') || ')') end,
        case when untrusted <> '{}' and not (unowned and untrusted = applications and cardinality(applications) = 1) then
          format('add --trust %s if code of that role may run with the rights of a dispatcher', array_to_string(untrusted, ',')) end,
        case when not unowned then 'an index that is paused may lack its rights until later' end,
        'see docs/upgrading.md');
  end if;

  -- Roles belong to the cluster, so the migrating login grants this one, and not the schema's owner.
  perform set_config('role', current_setting('rowbell.migrating_role'), true);
  for grantee in select distinct unnest(to_trust) loop
    begin
      execute format('grant rowbell_trusted to %I', grantee);
    exception when insufficient_privilege or undefined_object then
      raise exception 'role % cannot be trusted by this login (%), and nothing was changed', quote_ident(grantee), sqlerrm
        using errcode = 'object_not_in_prerequisite_state',
              hint = format('have an administrator run this, then migrate again: %sgrant rowbell_trusted to %I',
                            case when to_regrole('rowbell_trusted') is null then 'create role rowbell_trusted; ' end, grantee);
    end;
    raise warning 'role % is trusted: its code may run with the rights of a dispatcher, in every database of this cluster', quote_ident(grantee);
  end loop;
  if ours <> current_user then
    execute format('set local role %I', ours);
  end if;
end $$;
