-- Keeps external indexes correct after a failover or a restore.

-- Raises the event sequence above every value that a lost history may have used. Search engines refuse a document whose version is
-- lower than the stored one. 2^32 exceeds any number of lost events. The clock in microseconds exceeds earlier raises that were lost
-- too, as when one backup is restored twice.
create or replace function rowbell.raise_seq() returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  -- Serialize: a session that read the value before another session's raise would lower it again.
  perform from rowbell.installation for update;
  perform setval('rowbell.events_seq_seq',
                 greatest(q.last_value + 4294967296, (extract(epoch from clock_timestamp()) * 1000000)::bigint))
     from rowbell.events_seq_seq q;
end $$;

-- A failover or restore can lose commits that search engines have already indexed, with versions above those of future events. So if
-- the timeline or system identifier has changed, this raises the event sequence and queues rebuilds of the external indexes.
-- (rowbell.search lost the same commits as the tables.) Returns the number of rebuilds. All of it is one transaction, so it may be
-- called or killed at any time. It also follows the new OIDs of restored tables.
create or replace function rowbell.follow_failover() returns bigint
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.published_follow();
  update rowbell.installation i
     set timeline = h.timeline, system_identifier = h.system_identifier
    from (select substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8) as timeline, c.system_identifier from pg_control_system() c) h
   where (i.timeline, i.system_identifier) is distinct from (h.timeline, h.system_identifier);
  if not found then
    return 0;
  end if;
  perform rowbell.raise_seq();
  return (select count(*) from rowbell.subscriptions s cross join lateral rowbell.queue_walks(s)
           where s.kind = 'index' and s.settings ->> 'target' <> 'postgres');
end $$;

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
