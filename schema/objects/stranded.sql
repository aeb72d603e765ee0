-- A change is stranded if a failure keeps it from the stream. Its pages would be stale until a repair (G5).
-- This file notes such changes, and housekeeping/stream_rescue.sql tells the pages.

-- True if the stream learns of a table's changes through this type's builder, and not only from their own events.
-- A published_id of NULL stands for any table.
create or replace function rowbell.object_feeds_stream(declared rowbell.object_types, published_id int default null)
returns boolean
language sql stable
return (declared).settings ? 'scope_node'
       or rowbell.object_joins_itself(declared)
       or jsonb_array_length((declared).settings -> 'joined') > 1
          and (published_id = rowbell.object_root_id(declared)) is not true;

-- INTERNAL for dispatcher.
-- Notes jobs of a builder as stranded, unless the stream is off. Without a builder, they are events that have no jobs.
create or replace function rowbell.strand(builder int, seqs bigint[], needs_reset boolean default false) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
  insert into rowbell.stranded_changes (event_seq, builder, needs_reset)
    select unnest(seqs), builder, needs_reset where exists (select from rowbell.streams t where t.state <> 'off');
end $$;

-- The trigger function for an event that was poisoned.
create or replace function rowbell.stranded_of_event() returns trigger
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.strand(null, array[new.event_seq]);
  return null;
end $$;

create or replace trigger stranded_of_event after insert or update of retry_at on rowbell.events_set_aside
  for each row when (new.retry_at is null) execute function rowbell.stranded_of_event();

-- The trigger function for a job that was poisoned or blocked. A poisoned event blocks the later changes of its row,
-- and so does a culprit (jobs/culprits.sql).
create or replace function rowbell.stranded_of_job() returns trigger
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  builder constant int := new.subscription_id;
begin
  if (select s.kind in ('builder', 'tracker') from rowbell.subscriptions s where s.id = builder) is not true then
    return null;
  elsif new.state = 'poisoned' then
    perform rowbell.strand(builder, new.event_seq || array(
      select w.event_seq from rowbell.jobs_waiting w
       where w.subscription_id = builder and w.subject = new.subject and w.blocked));
  elsif (select (select w.state from rowbell.jobs_waiting w
                  where w.subscription_id = builder and w.event_seq = head.event_seq) = 'poisoned'
           from rowbell.subject_first_waiting(builder, new.subject) head)
     or (select (select a.retry_at is null from rowbell.events_set_aside a where a.event_seq = head.event_seq)
           from rowbell.subject_first_failed(new.subject) head) then
    perform rowbell.strand(builder, array[new.event_seq]);
  end if;
  return null;
end $$;

create or replace trigger stranded_of_job after insert or update of state, blocked on rowbell.jobs_waiting
  for each row when (new.state = 'poisoned' or new.blocked and new.state = 'held')
  execute function rowbell.stranded_of_job();
