-- What an erasure means for tracked types. A tracker's next event repeats its copy, as `previous` or as the object of a
-- delete. So the tracker must first read the changes of the erased roots. Otherwise the erasure *abandons* these roots:
-- it deletes their copies and cancels their jobs, and a row that still exists is new to the tracker at its next change.

-- Returns the trackers whose roots can belong to an erasure. `key` is that of its subject.
create or replace function rowbell.erasure_trackers(erasure rowbell.erasure)
returns table (id int, root text, key text)
language sql stable
begin atomic
  select distinct o.subscription_id, root, substr((erasure).row_subject, length(root) + 2)
    from rowbell.built_types() o cross join concat(o.source ->> 'from') as root
   where o.source ? 'track'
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

-- True if a tracker has yet to read a change before erasure.before_seq that may concern the erased roots. A change
-- without a scope may concern any tenant, and the change of a joined table any root.
create or replace function rowbell.erasure_is_unread(erasure rowbell.erasure, tracker int, root text, root_key text)
returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return exists (select from rowbell.trackers t
                  where t.subscription_id = tracker and coalesce(t.walk_seq, t.next_walk_seq) is not null)
      or exists (select from rowbell.erasure_due_roots(tracker, erasure.scope, root_key))
      or exists (
           select from (select j.event_seq, j.state from rowbell.job_states j
                         where j.subscription_id = tracker and j.state <> 'cancelled'
                        union all
                        select p.seq, 'pending'
                          from (select e.seq, e.type_id from rowbell.events e
                                 where e.fanned_out_at is null and e.poisoned_at is null and e.retry_at is null
                                union all
                                select a.event_seq, (select e.type_id from rowbell.events e where e.seq = a.event_seq)
                                  from rowbell.events_set_aside a) p
                         where p.type_id = any (array(select r.type_id from rowbell.routes r
                                                       where r.subscription_id = tracker))) job
            cross join lateral (select * from rowbell.events e where e.seq = job.event_seq offset 0) e
            -- The tracker's own jobs name their causes, and a tick has no keys (rowbell.track_job_event).
            where coalesce((e.data #> '{causes,0}')::bigint, e.seq) < erasure.before_seq
              and e.data -> 'keys' is distinct from '[]'
              and (erasure.scope is null or rowbell.scope_tenant(e.scope) = erasure.scope
                   or coalesce(rowbell.scope_tenant(e.scope), '*') = '*' and job.state <> 'poisoned')
              and (root_key is null or e.key in (root_key, '*') or not e.subject ^@ (root || '/')));
end $$;

-- Decides which trackers an erasure abandons: those that have no copy of its roots, and if it is forced, those that are
-- behind. A tracker that works gets two seconds to catch up.
create or replace function rowbell.erase_await_trackers(erasure rowbell.erasure) returns rowbell.erasure
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  tracker record;
begin
  erasure.before_seq := coalesce(erasure.before_seq, pg_sequence_last_value('rowbell.events_seq_seq') + 1);
  erasure.abandoned := '{}'::int[];
  for tracker in select * from rowbell.erasure_trackers(erasure) t order by t.id loop
    if exists (select from rowbell.erasure_copies(tracker.id, erasure.scope, tracker.key)) then
      continue when not rowbell.erasure_is_unread(erasure, tracker.id, tracker.root, tracker.key);
      erasure.waiting_since := coalesce(erasure.waiting_since, clock_timestamp());
      if clock_timestamp() < erasure.waiting_since + interval '2 seconds' then
        return erasure;
      elsif not erasure.is_forced then
        raise exception 'rowbell.erase_events: % has yet to read changes, which may be deletes for its receivers',
          coalesce((select s.name from rowbell.subscriptions s where s.id = tracker.id), 'a tracker')
          using errcode = 'object_not_in_prerequisite_state',
                hint = 'Wait until rowbell status shows that it has caught up. To send none of these changes, give '
                       '--force, or force => true in SQL.';
      end if;
    end if;
    erasure.abandoned := erasure.abandoned || tracker.id;
  end loop;
  return rowbell.erasure_next_phase(erasure);
end $$;

-- Deletes some copies and due roots of the abandoned trackers.
create or replace function rowbell.erase_copies(erasure rowbell.erasure) returns rowbell.erasure
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  most    constant int := 1000;
  tracker record;
  keys    text[];
begin
  for tracker in select * from rowbell.erasure_trackers(erasure) t where t.id = any (erasure.abandoned) loop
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
