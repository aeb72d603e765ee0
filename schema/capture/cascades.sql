-- Keeps lastval() in a cascade on PostgreSQL 18. That version runs an AFTER trigger as the role that queued it, which
-- in the action of a foreign key is the owner of the referring table. That role may be unable to read the writer's
-- sequence, and only a trigger on the table that the writer names runs as the writer. So that table gets the trigger
-- ~keep_lastval, which moves the value to a sequence that every role can read (base/lastval.sql).

-- INTERNAL for everybody. Triggers on the application's tables call it with the writer's rights.
-- Sets lastval() to the caller's value, and returns false. It is the trigger's WHEN, so that the writer needs no right
-- to our schema, and PostgreSQL queues nothing.
create or replace function rowbell.lastval_share(kept bigint) returns boolean
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.lastval_put(kept);
  return false;
end $$;

-- INTERNAL for everybody. Triggers on the application's tables call it with the writer's rights.
-- The trigger's function, which never runs.
create or replace function rowbell.capture_cascade() returns trigger
language plpgsql as 'begin return old; end';

-- INTERNAL for everybody. Public functions call it with their caller's rights.
-- Returns the tables that need the trigger for the sake of a published table: their changes cascade into it, and its
-- owner lacks the rights of theirs. `lastval` is its option. may_create: the current user owns the table.
create or replace function rowbell.cascade_triggers(relation oid, lastval boolean)
returns table (target regclass, is_there boolean, may_create boolean, ddl text)
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan as $$
begin
  if current_setting('server_version_num')::int < 180000 or lastval is false then
    return;
  end if;
  return query
  with recursive above as (
    select r as oid from rowbell.publish_relations(relation) as r
    union
    select unnest(array(select k.confrelid from pg_constraint k
                         where k.conrelid = a.oid and array[k.confdeltype, k.confupdtype] && '{c,n,d}'))
      from above a)
  select c.oid::regclass,
         exists (select from pg_trigger g
                  where g.tgrelid = c.oid and g.tgname = '~keep_lastval' and g.tgenabled in ('O', 'A')),
         pg_has_role(c.relowner, 'usage') and has_schema_privilege(c.relnamespace, 'usage'),
         format('create or replace trigger "~keep_lastval" after update or delete on %s for each statement '
                'when (rowbell.lastval_share(rowbell.lastval_kept())) execute function rowbell.capture_cascade()',
                c.oid::regclass)
    from above a cross join lateral (select * from pg_class k where k.oid = a.oid offset 0) c   -- a lookup by key
   where not pg_has_role((select k.relowner from pg_class k where k.oid = relation), c.relowner, 'usage');
end $$;

-- INTERNAL for everybody. Public functions call it with their caller's rights.
-- Creates the missing triggers of cascade_triggers, and warns of those that need another role. The caller has locked
-- the tables that it owns.
create or replace function rowbell.publish_cascades(relation regclass, lastval boolean) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  needed record;
begin
  for needed in select * from rowbell.cascade_triggers(relation, lastval) t where not t.is_there loop
    if needed.may_create then
      execute needed.ddl;
      raise notice 'rowbell.publish: table % gets a trigger that keeps lastval() in a cascade into %',
        needed.target, relation;
    else
      raise warning 'rowbell.publish: lastval() may fail after a change of table % cascades into %',
        needed.target, relation using hint = format('As the owner of %s, run: %s', needed.target, needed.ddl);
    end if;
  end loop;
end $$;
