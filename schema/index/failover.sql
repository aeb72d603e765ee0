-- Keeps external indexes correct after a failover or a restore.

-- Raises the event sequence above every value that a lost history may have used. Search engines refuse a document whose version is
-- lower than the stored one. 2^32 exceeds any number of lost events. The clock in microseconds exceeds earlier raises that were lost
-- too, as when one backup is restored twice.
create or replace function rowbell.raise_seq(margin bigint default 4294967296) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  -- Serialize: a session that read the value before another session's raise would lower it again.
  perform from rowbell.installation for update;
  perform setval('rowbell.events_seq_seq',
                 greatest(q.last_value + margin, (extract(epoch from clock_timestamp()) * 1000000)::bigint))
     from rowbell.events_seq_seq q;
end $$;

-- INTERNAL for dispatcher.
-- A search engine holds a document with this version. If the event sequence has not reached it, the document is from another history,
-- such as an earlier installation, and the engine would ignore our writes. Then this raises the sequence above it, queues a rebuild,
-- and returns true. In any case, the next walk has a higher mark, so its sweep can remove the document.
create or replace function rowbell.index_outrun(subscription int, version bigint) returns boolean
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  newest bigint := (select q.last_value from rowbell.events_seq_seq q);
begin
  if version = newest then
    perform nextval('rowbell.events_seq_seq');
  end if;
  if version <= newest then
    return false;
  end if;
  -- Any owner of an index can choose the engine, so its answer must not use up the sequence.
  if version > extract(epoch from clock_timestamp() + interval '1 year') * 1000000 then
    raise exception 'the index holds a document with the version %, which Rowbell cannot exceed: delete the index, and rebuild it', version
      using errcode = 'object_not_in_prerequisite_state';
  end if;
  perform from rowbell.installation for update;   -- as in raise_seq
  perform setval('rowbell.events_seq_seq', version + 4294967296) from rowbell.events_seq_seq q where q.last_value < version;
  perform from rowbell.subscriptions s cross join lateral rowbell.queue_walks(s) where s.id = subscription and s.kind = 'index';
  return true;
end $$;
