-- The backfill of the types that a serializer records. The receiver has the walk, through the copies of the
-- serializer's tracked type (backfill_objects.sql). A step gives the serializer a job for each copy, and that job
-- queues the body for this receiver alone. It runs in the order of its row's changes, so it overtakes no newer body.

-- Returns the type under which a receiver gets a tenant's existing objects from the serializer of a tracked type: that
-- of a create, or else that of an update. NULL if it gets neither.
create or replace function rowbell.backfill_serialized_type(receiver_id int, tracked_type text, tenant text)
returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return (
    select min(t.type collate "C") from rowbell.event_types t
     where t.type in (rowbell.serialized_type(tracked_type, 'create'), rowbell.serialized_type(tracked_type, 'update'))
       and (select r.scope is null or r.scope = tenant from rowbell.routes r
             where r.type_id = t.id and r.subscription_id = receiver_id));
end $$;

-- Returns the serializers that have existing objects for a receiver. `sent_type` is the type that it gets.
create or replace function rowbell.backfill_serializers(target rowbell.subscriptions, tracker int)
returns table (worker rowbell.subscriptions, type text, declared rowbell.object_types, sent_type text)
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp as $$
begin
  return query
    select s.worker, s.type, s.declared, sent
      from rowbell.serializers(tracker) s
     cross join rowbell.backfill_serialized_type(target.id, s.type, target.scope) as sent
     where sent is not null and (s.worker).id <> target.id and ((s.worker).scope <> target.scope) is not true;
end $$;

-- Asks a receiver's serializers for the bodies of these copies, and returns the seqs of their jobs.
create or replace function rowbell.backfill_ask(
  target rowbell.subscriptions, plan rowbell.object_plan, copies rowbell.tracked_copies[])
returns bigint[]
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  return array(select unnest(rowbell.serializer_ask(s.worker, s.type, (plan.root).name, copies, target.id))
                 from rowbell.backfill_serializers(target, (plan.declared).subscription_id) s);
end $$;

-- Queues a body for one receiver. The key marks its event as that of a backfill, which no replay repeats.
create or replace function rowbell.backfill_send_body(
  receiver_id int, type text, subject text, key text, tenant text, body jsonb)
returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.backfill_fan_out(s, rowbell.direct_events(s, type, array[subject], array[body], array[key],
                                                            array[tenant]))
     from rowbell.subscriptions s where s.id = receiver_id;
end $$;

-- Returns the name of a serializer that has not ended the jobs of a backfill's last step, or NULL. Once all have,
-- last_seq also covers the receiver's jobs for their bodies, so that the backfill waits for these as for rows.
create or replace function rowbell.backfill_await_serializers(
  target rowbell.subscriptions, tracker int, backfill rowbell.backfills, out awaited text, out last_seq bigint)
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  serializer rowbell.subscriptions;
begin
  last_seq := backfill.last_seq;
  for serializer in select (s.worker).* from rowbell.backfill_serializers(target, tracker) s loop
    if exists (select from rowbell.job_states j
                where j.subscription_id = serializer.id and j.state <> 'cancelled'
                  and j.event_seq between backfill.first_seq and backfill.last_seq
                  and (select e.data -> 'for' = to_jsonb(target.id)
                         from rowbell.events e where e.seq = j.event_seq)) then
      awaited := serializer.name;
      return;
    end if;
  end loop;
  if found then
    last_seq := greatest(backfill.last_seq, (
      select max(j.event_seq) from rowbell.job_states j
       where j.subscription_id = target.id and j.event_seq > backfill.last_seq
         and (select rowbell.event_kind(e) = 'backfill' from rowbell.events e where e.seq = j.event_seq)));
  end if;
end $$;
