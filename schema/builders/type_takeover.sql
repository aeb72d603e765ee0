-- A secrets manager alternates between the role that owns Rowbell's schema and a *second login*, which is a member of
-- it. The first is no member of the second, so it could not edit the types that the second has made. apply takes them
-- over. That gives their definitions no right which their author lacked.

-- Returns the role that takes over a type of this owner if the caller sets its source, or NULL if there is none.
create or replace function rowbell.type_heir(caller name, owner name) returns name
language sql stable
return (select heir from pg_namespace n cross join pg_get_userbyid(n.nspowner) as heir
         where n.nspname = 'rowbell' and rowbell.acts_as(caller, heir) and not rowbell.acts_as(caller, owner)
           and exists (select from pg_roles r   -- a superuser is a member of every role
                        where r.rolname = owner and not r.rolsuper and pg_has_role(r.oid, n.nspowner, 'member')));

-- Returns a type, and those that change their owner with it, because a builder and its types have one owner.
create or replace function rowbell.types_built_together(type_name text) returns setof rowbell.event_types
language sql stable
begin atomic
  with recursive together (id, owner) as (
    select t.id, t.owner from rowbell.event_types t where t.type = type_name
    union
    select t.id, t.owner
      from together g join rowbell.built_types() ours on ours.type_id = g.id
      join rowbell.built_types() theirs on theirs.subscription_id = ours.subscription_id
      join rowbell.event_types t on t.id = theirs.type_id and t.owner = g.owner)
  select * from rowbell.event_types t where t.id in (select g.id from together g);
end;

-- Gives these types to their heir. They keep their builders, and with them their copies and waiting changes.
create or replace function rowbell.type_take_over(caller name, type_name text) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  former name;
  heir   name;
  ids    int[];
begin
  perform pg_advisory_xact_lock(:LOCK_PUBLICATION, 0) where not rowbell.is_rehearsal();
  select min(t.owner), array_agg(t.id) into former, ids from rowbell.types_built_together(type_name) t;
  heir := rowbell.type_heir(caller, former);
  if heir is null then
    return;
  end if;
  perform rowbell.refuse('rowbell.apply', format('type %s changes its owner with it: ', (rowbell.object_head(o)).name)
                                          || rowbell.object_denied(heir, o))
     from rowbell.object_types o where o.type_id = any (ids) and (rowbell.object_head(o)).name <> type_name;
  update rowbell.event_types t set owner = heir where t.id = any (ids);
  update rowbell.subscriptions s set owner = heir
   where s.id in (select o.subscription_id from rowbell.built_types() o where o.type_id = any (ids));
  -- Nobody else may give the functions away. Each serves until its type is set again, or has no change left.
  update rowbell.object_types o set settings = jsonb_set(o.settings, '{computed,owner}', to_jsonb(former))
   where o.type_id = any (ids) and o.settings ? 'computed';
  update rowbell.ended_types d set settings = jsonb_set(d.settings, '{computed,owner}', to_jsonb(former))
   where d.type_id = any (ids) and d.settings ? 'computed';
end $$;
