-- Tells early that a subscription may not have the objects that it asks for. These checks go by today's columns of a
-- type. What guards a document is the check of its own sources at each read (values/event_documents.sql).

-- Returns the object types that a subscription gets and may not read, each with the reason.
create or replace function rowbell.objects_closed(target rowbell.subscriptions) returns table (type text, denied text)
language sql stable
begin atomic
  -- `offset 0` makes it check each type once.
  select c.* from (select o.type, rowbell.document_denied(target, rowbell.type_sources(o.declared)) as denied
                     from rowbell.subscribed_objects(target) o where o.in_scope offset 0) c
   where c.denied is not null order by c.type;
end;

-- Raises an error if a subscription, or a link's offer, asks for an object type that it may not read. The pattern *
-- gets only a warning, because any role's new type would otherwise forbid it.
create or replace function rowbell.objects_require_open(called text, target rowbell.subscriptions) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  closed record;
begin
  for closed in select * from rowbell.objects_closed(target) loop
    if exists (select from unnest(target.types) as p where p <> '*' and rowbell.type_matches(p, closed.type)) then
      raise exception '%: type %: %', called, closed.type, closed.denied using errcode = 'insufficient_privilege';
    end if;
    raise warning '%: * matches type %, whose jobs will be poisoned: %', called, closed.type, closed.denied;
  end loop;
end $$;

-- Checks the object types of a subscription, just after it was stored. `was` is its previous row, if it had one.
create or replace function rowbell.objects_check(was rowbell.subscriptions, subscription_id int) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  stored constant rowbell.subscriptions := (select s from rowbell.subscriptions s where s.id = subscription_id);
  option text;
begin
  if not rowbell.gets_objects(stored) then
    return;
  end if;
  if (stored.owner, stored.types, stored.scope) is distinct from (was.owner, was.types, was.scope) then
    perform rowbell.objects_require_open('rowbell', stored);
  end if;
  foreach option in array '{include,shapes}'::text[] loop
    if stored.settings ? option and stored.settings -> option is distinct from was.settings -> option
       and not exists (select from rowbell.values_tables(stored)) then
      raise warning 'rowbell: subscription %: % has no effect on object events: their type decides what they carry',
        stored.name, option;
    end if;
  end loop;
end $$;

-- Warns the caller of the subscriptions that may not read a type's new source.
-- Those that are alike are examined once, because there may be thousands of them.
create or replace function rowbell.object_readers_warn(caller name, object_type int) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  type_name constant text := (select t.type from rowbell.event_types t where t.id = object_type);
  ids       int[];
  sample    rowbell.subscriptions;
  denied    text;
begin
  for ids in
      select array_agg(s.id) from rowbell.routes r join rowbell.subscriptions s on s.id = r.subscription_id
       where r.type_id = object_type group by s.owner, s.changed_by, s.types, s.scope is null
       order by min(s.id) loop
    select * into sample from rowbell.subscriptions s where s.id = ids[1];
    select rowbell.document_denied(sample, rowbell.type_sources(o.declared)) into denied
      from rowbell.subscribed_objects(sample) o where o.type = type_name and o.in_scope;
    if denied is not null then
      raise warning 'rowbell: type %: its jobs for % will be poisoned: %',
        type_name, rowbell.subscriptions_named(caller, ids), denied;
    end if;
  end loop;
end $$;
