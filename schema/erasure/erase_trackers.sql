-- What an erasure means for tracked types. A tracker's next event repeats its copy, as `previous` or as the object of a
-- delete. So the tracker must first read the changes of the erased roots. Otherwise the erasure *abandons* these roots:
-- it deletes their copies and cancels their jobs, and a row that still exists is new to the tracker at its next change.

-- Returns the builders whose roots can belong to an erasure although their jobs have no scope: the trackers, and those
-- of roots with a parent's scope. `key` is that of its subject.
create or replace function rowbell.erasure_builders(erasure rowbell.erasure)
returns table (id int, root text, key text, is_tracker boolean)
language sql stable
begin atomic
  select distinct o.subscription_id, root, substr((erasure).row_subject, length(root) + 2), o.source ? 'track'
    from rowbell.built_types() o cross join concat(o.source ->> 'from') as root
   where (o.source ? 'track' or o.settings ? 'scope_node' and (erasure).scope is not null)
     and ((erasure).scope is null or (rowbell.published_named(rowbell.object_scope_table(o))).scope is not null)
     and ((erasure).subject is null or (erasure).row_subject ^@ (root || '/'));
end;

-- Returns a tracker's copies of one root, or else of one tenant. The planner inlines it.
create or replace function rowbell.erasure_copies(tracker int, tenant text, root_key text)
returns table (key text, failed_seq bigint)
language sql stable
begin atomic
  select c.key, c.failed_seq from rowbell.tracked_copies c
   where c.subscription_id = tracker and c.key = root_key
     and (tenant is null or rowbell.scope_tenant(c.scope) = tenant)
  union all
  select c.key, c.failed_seq from rowbell.tracked_copies c
   where root_key is null and c.subscription_id = tracker and c.scope is not null
     and split_part(c.scope, chr(31), 1) = tenant;
end;

-- The same for its due roots. The tenant of a root without a copy may be unknown.
create or replace function rowbell.erasure_due_roots(tracker int, of_tenant text, root_key text)
returns table (key text)
language sql stable
begin atomic
  select d.key from rowbell.due_roots d
   where d.subscription_id = tracker and d.key = root_key and (of_tenant is null or d.tenant in (of_tenant, ''))
  union all
  select d.key from rowbell.due_roots d
   where root_key is null and d.subscription_id = tracker and d.tenant = of_tenant;
end;

-- Names a builder's job for a change that the erasure knows, and that may concern its roots, or returns NULL. With
-- `is_wide`, a change without a scope may concern any tenant, and a walk or the change of a joined table any root.
create or replace function rowbell.erasure_unread(
  erasure rowbell.erasure, builder int, root text, root_key text, is_wide boolean)
returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return coalesce(
    (select 'the rows of its walk' from rowbell.trackers t
      where is_wide and t.subscription_id = builder and coalesce(t.walk_seq, t.next_walk_seq) is not null),
    (select format('event %s (%s)', e.seq, e.subject)
       from (select j.event_seq, false as is_stuck from rowbell.jobs j where j.subscription_id = builder
             union all
             select w.event_seq, w.state = 'poisoned' or w.blocked from rowbell.jobs_waiting w
              where w.subscription_id = builder and w.state <> 'cancelled'
             union all
             select p.seq, p.is_poisoned
               from (select e.seq, e.type_id, false as is_poisoned from rowbell.events e
                      where e.fanned_out_at is null and e.poisoned_at is null and e.retry_at is null
                     union all
                     select a.event_seq, (select e.type_id from rowbell.events e where e.seq = a.event_seq),
                            a.retry_at is null
                       from rowbell.events_set_aside a) p
              where p.type_id = any (array(select r.type_id from rowbell.routes r
                                            where r.subscription_id = builder))) job
      cross join lateral (select * from rowbell.events e where e.seq = job.event_seq offset 0) e
      -- A tracker's own jobs name their causes, and a tick has no keys (rowbell.track_job_event).
      where coalesce((e.data #> '{causes,0}')::bigint, e.seq) <= erasure.known_seq
        and e.data -> 'keys' is distinct from '[]'
        and (rowbell.scope_tenant(e.scope) = erasure.scope
             or e.subject = root || '/' || root_key and (rowbell.scope_tenant(e.scope) <> erasure.scope) is not true
             or is_wide and not job.is_stuck
                and (erasure.scope is null or coalesce(rowbell.scope_tenant(e.scope), '*') = '*'))
        and (root_key is null or e.subject = root || '/' || root_key
             or is_wide and (e.key = '*' or not e.subject ^@ (root || '/')))
      limit 1));
end $$;

-- Waits for a builder that is behind, and then raises an error, unless the erasure is forced.
create or replace function rowbell.erasure_await(erasure rowbell.erasure, builder int, unread text) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.erasure_wait(erasure);
  if not erasure.is_forced then
    raise exception 'rowbell.erase_events: % has yet to read changes, which may be last states, such as %',
      coalesce((select s.name from rowbell.subscriptions s where s.id = builder), 'a tracker'), unread
      using errcode = 'object_not_in_prerequisite_state',
            hint = 'Wait until rowbell status shows that it has caught up. To send none of these changes, give '
                   '--force, or force => true in SQL.';
  end if;
end $$;

-- Waits for the builders, and decides which trackers a forced erasure abandons. A tracker without a copy of the roots
-- has sent nothing of them, so only their own changes count. With a text, the roots are not known yet.
create or replace function rowbell.erase_await_builders(erasure rowbell.erasure) returns rowbell.erasure
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  builder record;
  unread  text;
begin
  for builder in select * from rowbell.erasure_builders(erasure) b
                  where not (b.is_tracker and erasure.has_text) order by b.id loop
    unread := coalesce(
      (select builder.root || '/' || d.key from rowbell.erasure_due_roots(builder.id, erasure.scope, builder.key) d
        limit 1),
      rowbell.erasure_unread(
        erasure, builder.id, builder.root, builder.key,
        not builder.is_tracker or exists (select from rowbell.erasure_copies(builder.id, erasure.scope, builder.key))));
    continue when unread is null;
    perform rowbell.erasure_await(erasure, builder.id, unread);
    if builder.is_tracker then
      erasure.abandoned := erasure.abandoned || builder.id;
      erasure.stale := erasure.stale || builder.id;
    end if;
  end loop;
  return rowbell.erasure_next_phase(erasure);
end $$;

-- Searches some copies for the text. If their tracker has caught up, the rows still have it, and the report says so.
-- Otherwise its next events may repeat the text, so a forced erasure deletes these copies.
create or replace function rowbell.erase_search_copies(erasure rowbell.erasure) returns rowbell.erasure
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  most_read constant int := 1000;
  tracker   record;
  keys      text[];
  last_key  text;
  unread    text;
begin
  select * into tracker from rowbell.erasure_builders(erasure) b
   where b.is_tracker and b.id >= coalesce(erasure.after_copy[1]::int, 0) order by b.id limit 1;
  if not found then
    erasure.after_copy := null;
    return rowbell.erasure_next_phase(erasure);
  end if;
  last_key := case when tracker.id = erasure.after_copy[1]::int then erasure.after_copy[2] end;
  select array_agg(c.key) filter (
           where case when (erasure.scope is null or rowbell.scope_tenant(c.scope) = erasure.scope)
                           and (c.key <> tracker.key) is not true then rowbell.has_erased_text(c.object) end),
         case when count(*) = most_read then max(c.key) end
    into keys, last_key
    from (select * from rowbell.tracked_copies k
           where k.subscription_id = tracker.id and k.key >= coalesce(last_key, '') and k.key is distinct from last_key
           order by k.key limit most_read) c;
  erasure.after_copy := array[(tracker.id + (last_key is null)::int)::text, last_key];
  if keys is null then
    return erasure;
  end if;
  unread := coalesce((select tracker.root || '/' || d.key
                        from unnest(keys) as k cross join rowbell.erasure_due_roots(tracker.id, null, k) d limit 1),
                     rowbell.erasure_unread(erasure, tracker.id, tracker.root, tracker.key, is_wide => true));
  if unread is null then
    erasure.holders := array_remove(erasure.holders, tracker.id) || tracker.id;
    return erasure;
  end if;
  perform rowbell.erasure_await(erasure, tracker.id, unread);
  erasure.stale := array_remove(erasure.stale, tracker.id) || tracker.id;
  if 'confirm' <> all (erasure.phases) then
    perform from rowbell.trackers t where t.subscription_id = tracker.id for no key update;
    delete from rowbell.tracked_copies c
     where c.subscription_id = tracker.id and c.key = any (keys) and rowbell.has_erased_text(c.object);
  end if;
  return erasure;
end $$;

-- Deletes some copies and due roots of the abandoned trackers.
create or replace function rowbell.erase_copies(erasure rowbell.erasure) returns rowbell.erasure
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  most    constant int := 1000;
  tracker record;
  keys    text[];
begin
  for tracker in select * from rowbell.erasure_builders(erasure) t where t.id = any (erasure.abandoned) loop
    keys := array(select c.key from rowbell.erasure_copies(tracker.id, erasure.scope, tracker.key) c
                  union all
                  select d.key from rowbell.erasure_due_roots(tracker.id, erasure.scope, tracker.key) d limit most);
    continue when keys = '{}';
    perform from rowbell.trackers t where t.subscription_id = tracker.id for no key update;   -- G11 has one writer
    -- The batch that we have waited for may have given a root to another tenant.
    delete from rowbell.due_roots d
     where d.subscription_id = tracker.id and d.key = any (keys)
       and exists (select from rowbell.erasure_due_roots(tracker.id, erasure.scope, d.key));
    delete from rowbell.tracked_copies c
     where c.subscription_id = tracker.id and c.key = any (keys)
       and (erasure.scope is null or rowbell.scope_tenant(c.scope) = erasure.scope);
    return erasure;
  end loop;
  return rowbell.erasure_next_phase(erasure);
end $$;
