-- What a tracker does for serializers: the workers that read its roots with the application's own code
-- (docs/delivery/serializer.md). workers/worker_serializer.sql has their side.

-- Returns the type of the events that a serializer records for a change: order.updated for order.written and update.
create or replace function rowbell.serialized_type(tracked_type text, op text) returns text
language sql immutable
return regexp_replace(tracked_type, '[.][^.]*$', '') || '.' || op || 'd';

-- Returns the private types of a tracker, or of all for NULL, with each serializer that gets them.
create or replace function rowbell.serializers(tracker int)
returns table (worker rowbell.subscriptions, type text, declared rowbell.object_types)
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp as $$
begin
  return query
    select s.worker, (select t.type from rowbell.event_types t where t.id = o.type_id), o
      from rowbell.object_types o
     cross join lateral (select r.subscription_id from rowbell.routes r where r.type_id = o.type_id offset 0) r
     cross join lateral (select k as worker from rowbell.subscriptions k where k.id = r.subscription_id offset 0) s
     where o.subscription_id = coalesce(tracker, o.subscription_id) and o.source ? 'track' and not (
             select t.webhook from rowbell.event_types t where t.id = o.type_id)
       and (s.worker).settings -> 'serializer' = 'true';
end $$;

-- Gives a serializer a job for each of these copies that is in its scope, and returns the seqs. receiver_id names the
-- only subscription that gets the bodies, or is NULL for all.
create or replace function rowbell.serializer_ask(
  worker rowbell.subscriptions, type text, root text, copies rowbell.tracked_copies[], receiver_id int)
returns bigint[]
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  return (
    select rowbell.queue_direct(worker, rowbell.direct_events(
             worker, type, array_agg(root || '/' || c.key),
             array_agg(jsonb_strip_nulls(jsonb_build_object('key', c.key, 'op', 'read', 'for', receiver_id))),
             array_agg(c.key), array_agg(c.scope)))
      from unnest(copies) c where worker.scope is null or rowbell.scope_tenant(c.scope) = worker.scope
    having count(*) > 0);
end $$;

-- Returns the second key of the lock that a serializer holds while it is at work on a root. If two roots have the same
-- key, one may be read once more.
create or replace function rowbell.serializer_lock_key(worker_id int, key text) returns int
language sql immutable
return hashtext(key) # worker_id;

-- Follows a read that has found these roots equal to their copies. A value may have changed and changed back, and a
-- serializer that read the row in between has sent that value. So it must read a root again if it is at work on it, or
-- has ended a job of it since the root's first change. A job is seen in one of these ways, because the locks are read
-- first, and a transaction releases its locks after its commit. No index could find the leased jobs in a backlog.
create or replace function rowbell.serializers_repeat(plan rowbell.object_plan, roots rowbell.due_roots[]) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  tracker    constant int := (plan.declared).subscription_id;
  serializer record;
  at_work    oid[];
begin
  for serializer in select * from rowbell.serializers(tracker) loop
    at_work := array(
      select l.objid from pg_locks l
       where l.locktype = 'advisory' and l.classid = :LOCK_SERIALIZING and l.objsubid = 2
         and l.pid is distinct from pg_backend_pid()   -- an application's test runs both in one transaction
         and l.database = (select d.oid from pg_database d where d.datname = current_database()));
    perform rowbell.serializer_ask(serializer.worker, serializer.type, (plan.root).name, array(
      select c.copy from unnest(roots) r
       cross join lateral (select k as copy from rowbell.tracked_copies k
                            where k.subscription_id = tracker and k.key = r.key and k.object is not null offset 0) c
       where r.first_seq <= (select s.read_seq from rowbell.serialized s
                              where (s.tracker_id, s.key, s.worker_id, s.type_id)
                                    = (tracker, r.key, (serializer.worker).id, (serializer.declared).type_id))
          or rowbell.serializer_lock_key((serializer.worker).id, r.key)::oid = any (at_work)), null);
  end loop;
end $$;
