-- Notices a failover or a restore.

-- A failover or restore can lose commits that search engines have already indexed, with versions above those of future
-- events. So if the timeline or system identifier has changed, this raises the event sequence and queues rebuilds of
-- the external indexes. (rowbell.search lost the same commits as the tables.) Returns the number of rebuilds. All of it
-- is one transaction, so it may be called or killed at any time. It also follows the new OIDs of restored tables.
create or replace function rowbell.follow_failover() returns bigint
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.published_follow();
  update rowbell.installation i
     set timeline = h.timeline, system_identifier = h.system_identifier
    from (select rowbell.timeline() as timeline, c.system_identifier
            from pg_control_system() c) h
   where (i.timeline, i.system_identifier) is distinct from (h.timeline, h.system_identifier);
  if not found then
    return 0;
  end if;
  perform rowbell.raise_seq();
  return (select count(*) from rowbell.subscriptions s cross join lateral rowbell.queue_walks(s)
           where s.kind = 'index' and s.settings ->> 'target' <> 'postgres');
end $$;
