-- Turns the jobs of a tracker into due roots, and lets tenants take turns among these. It reads only Rowbell's tables.

-- Returns where a due root is stored. Unlike =, `between` keeps the key in the sort order, which only one index has
-- (docs/internals/decisions/0006-plans.md). The planner inlines it.
create or replace function rowbell.due_root_stored(tracker int, root_key text) returns table (at tid)
language sql stable
begin atomic
  select d.ctid from rowbell.due_roots d
   where d.subscription_id = tracker and d.key between root_key and root_key order by d.key limit 1;
end;

-- INTERNAL for dispatcher, operator.
-- Begins a batch, and returns what its jobs stand for. With `locks`, it locks the tracker.
--   roots      those that the jobs name. The tenant of a new root without a scope is NULL.
--   searches   each `link` whose roots must be searched, with its `node`, `first_seq` and `last_seq`
--   walk_seq   the first job for which any root may have changed
--   postponed  the jobs for which the batch has no room
create or replace function rowbell.track_open(
  plan rowbell.object_plan, seqs bigint[], locks boolean, ticket text default rowbell.caller_ticket(),
  out roots rowbell.due_roots[], out searches jsonb, out walk_seq bigint, out postponed bigint[])
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  most_roots constant int := 2000;
  job        record;
  linked     record;
  joined     rowbell.events[];
  links      jsonb[];
  deleted    int := 0;   -- the rows that the jobs of capture/deleted_rows.sql stand for
begin
  perform rowbell.track_plan_check(rowbell.caller_of(ticket), plan);
  if locks then
    perform rowbell.tracker_lock(plan);
  elsif plan.problem is null then
    perform rowbell.track_shape_note(plan);
  end if;
  for job in select e as event, e.*, (select t.published_id from rowbell.event_types t where t.id = e.type_id)
               from rowbell.events e
              where e.seq = any (seqs) and (plan.declared).subscription_id = any (e.fanout) order by e.seq loop
    if job.data -> 'keys' <> '[]' and cardinality(roots) >= most_roots then
      postponed := postponed || job.seq;
    elsif job.data is not null then
      roots := roots || array(
        select rowbell.due_root(k, (job.data #> '{causes,0}')::bigint, (job.data #> '{causes,1}')::bigint)
          from jsonb_array_elements_text(job.data -> 'keys') as k);
    elsif job.key is null then
      walk_seq := least(walk_seq, job.seq);
    elsif job.op is null and deleted >= most_roots then
      postponed := postponed || job.seq;
    elsif job.op is null then
      joined := array_append(joined, job.event);
      deleted := deleted + coalesce((select jsonb_array_length(v.new[1]) from rowbell.event_values v
                                      where v.event_seq = job.seq and v.columns[1] = 'rowbell$keys'), 1);
    elsif (job.op = 'update' and rowbell.track_is_touch(job.seq, plan.gates -> job.published_id::text)) is not true then
      if job.published_id = (plan.root).id then
        roots := array_append(roots, rowbell.due_root(job.key, job.seq, job.seq, coalesce(
          rowbell.scope_tenant(job.scope), case when job.op <> 'create' then '' end), job.seq));
        continue when not rowbell.object_joins_itself(plan.declared);
      end if;
      joined := array_append(joined, job.event);
    end if;
  end loop;
  if joined is null then
    return;
  end if;
  for linked in
      select n.id as node, l.link, min(e.seq) as first_seq, max(e.seq) as last_seq,
             case when n.has_key
                  then rowbell.link_key(rowbell.link_of_type(l.link, n.type)) end as key
        from (select k.*, k.parent = 1 and rowbell.link_is_key(plan.root, (plan.declared).settings, k.id) as has_key
                from rowbell.join_nodes((plan.declared).settings) k offset 0) n
       cross join lateral (select p from rowbell.published p
                            where p.name = n.name and p.tenant is null offset 0) as s (source)
        join unnest(joined) e
          on (select t.published_id from rowbell.event_types t where t.id = e.type_id) = (s.source).id
       cross join lateral (select * from rowbell.join_event_links(e, s.source, n.theirs) where e.op is not null
                           union all
                           select rowbell.deleted_rows_links(e.seq, s.source, n.theirs) where e.op is null) as l (link)
       where (case when n.child then rowbell.link_of_type(l.link, n.type) else l.link end @> '[null]') is not true
       group by n.id, n.has_key, n.type, l.link loop
    if linked.link is null then
      walk_seq := least(walk_seq, linked.first_seq);
    elsif linked.key is not null then
      roots := array_append(roots, rowbell.due_root(linked.key, linked.first_seq, linked.last_seq));
    else
      links := array_append(links, to_jsonb(linked));
    end if;
  end loop;
  searches := to_jsonb(links);
end $$;

-- Stores due roots. Each change begins a root's rest again. A tracker's due_at is never later than those of its roots.
create or replace function rowbell.due_roots_store(tracker int, roots rowbell.due_roots[], settle interval) returns void
language plpgsql strict set search_path = pg_catalog, pg_temp as $$
begin
  with stored as (
    insert into rowbell.due_roots as d (subscription_id, key, tenant, first_seq, last_seq, root_seq, since, due_at)
      select tracker, r.key,
             coalesce((select rowbell.scope_tenant(c.scope) from rowbell.tracked_copies c
                        where c.subscription_id = tracker and c.key = r.key), r.tenant, ''),
             r.first_seq, r.last_seq, r.root_seq, statement_timestamp(), rowbell.track_due_at(null, settle)
        from unnest(roots) r
      on conflict (subscription_id, key) do update
        set first_seq = least(d.first_seq, excluded.first_seq), last_seq = greatest(d.last_seq, excluded.last_seq),
            root_seq = greatest(d.root_seq, excluded.root_seq), due_at = rowbell.track_due_at(d.since, settle)
      returning d.due_at)
  update rowbell.trackers t set due_at = s.due_at from (select min(k.due_at) as due_at from stored k) s
   where t.subscription_id = tracker and s.due_at < coalesce(t.due_at, 'infinity');
end $$;

-- Returns at most `most` due roots. Each tenant after the last that had its turn gets an equal share.
create or replace function rowbell.due_roots_next(tracker rowbell.trackers, most int) returns rowbell.due_roots[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  roots   constant rowbell.due_roots[] := array(
    select d from rowbell.due_roots d
     where d.subscription_id = tracker.subscription_id and d.due_at between tracker.due_at and statement_timestamp()
     order by d.due_at limit most + 1);
  turn    text := tracker.last_tenant;
  tenants text[] := '{}'::text[];
begin
  if cardinality(roots) <= most then
    return array(select r from unnest(roots) r
                  order by row_number() over (partition by r.tenant order by r.due_at, r.first_seq),
                           r.tenant <= turn, r.tenant);
  end if;
  while cardinality(tenants) < most loop
    turn := coalesce(
      (select d.tenant from rowbell.due_roots d
        where d.subscription_id = tracker.subscription_id and d.tenant > turn
          and (d.due_at <= statement_timestamp()) is true order by d.tenant limit 1),
      (select d.tenant from rowbell.due_roots d
        where d.subscription_id = tracker.subscription_id
          and (d.due_at <= statement_timestamp()) is true order by d.tenant limit 1));
    exit when turn = tenants[1];
    tenants := tenants || turn;
  end loop;
  return array(
    select s.root from unnest(tenants) with ordinality as t (tenant, place) cross join lateral (
      select d as root, d.due_at, d.first_seq from rowbell.due_roots d
       where d.subscription_id = tracker.subscription_id and d.tenant between t.tenant and t.tenant
       order by d.tenant, d.due_at limit most / cardinality(tenants)) s
     where s.due_at <= statement_timestamp()
     order by row_number() over (partition by t.place order by s.due_at, s.first_seq), t.place);
end $$;

-- INTERNAL for dispatcher, operator.
-- Stores the distinct roots of a batch and asks for its walk. Returns at most `most` roots to read.
-- Of very many roots, such as those of a shared row, the rest become jobs, so that no statement is long.
create or replace function rowbell.track_choose(
  plan rowbell.object_plan, roots rowbell.due_roots[], walk_seq bigint, most int,
  ticket text default rowbell.caller_ticket())
returns rowbell.due_roots[]
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  most_roots constant int := 5000;
  job_roots  constant int := 2000;
  builder    constant int := (plan.declared).subscription_id;
  settle     interval;
  rested     timestamptz;
begin
  perform rowbell.track_plan_check(rowbell.caller_of(ticket), plan);
  select case when t.begun_at is null then '0' else rowbell.track_settle((plan.declared).source) end into settle
    from rowbell.trackers t where t.subscription_id = builder;
  rested := rowbell.track_due_at(null, settle);
  with hastened as (   -- `settle` has become shorter, or the clock was set back
    update rowbell.due_roots d set due_at = rested where d.ctid = any (array(
      select o.ctid from rowbell.due_roots o
       where o.subscription_id = builder and o.due_at > rested + '1 s' order by o.due_at limit most_roots)))
  update rowbell.trackers t
     set due_at = case when t.due_at > rested then rested else t.due_at end,
         walk_due_at = case when t.walk_due_at > rested then rested else t.walk_due_at end
   where t.subscription_id = builder and greatest(t.due_at, t.walk_due_at) > rested;
  perform rowbell.due_roots_store(builder, roots[:most_roots], settle);
  if cardinality(roots) > most_roots then
    perform rowbell.queue_direct(s, array(
              select rowbell.track_job_event(builder, array_agg(r.key), min(r.first_seq), r.last_seq)
                from unnest(roots[most_roots + 1:]) with ordinality r group by r.ordinality / job_roots, r.last_seq))
       from rowbell.subscriptions s where s.id = builder;
  end if;
  perform rowbell.track_walk_ask(builder, walk_seq, settle) where walk_seq is not null;
  return (select rowbell.due_roots_next(t, most) from rowbell.trackers t
           where t.subscription_id = builder and t.due_at <= statement_timestamp());
end $$;

-- INTERNAL for dispatcher, operator.
-- Returns the roots that a page of a walk must read. `keys` is a page of the table, of which those without a copy
-- count. If it is NULL, the page has `most` copies after the walk's key. A resting root is left to its own time.
--   last_key  where the next page begins; NULL if this one is not full
create or replace function rowbell.track_page(
  plan rowbell.object_plan, tracker rowbell.trackers, keys text[], most int,
  ticket text default rowbell.caller_ticket(), out roots rowbell.due_roots[], out last_key text)
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  builder   constant int := (plan.declared).subscription_id;
  of_copies constant boolean := keys is null;
begin
  perform rowbell.track_plan_check(rowbell.caller_of(ticket), plan);
  if of_copies then
    keys := array(select c.key from rowbell.tracked_copies c
                   where c.subscription_id = builder and c.key >= coalesce(tracker.walk_key, '')
                     and c.key is distinct from tracker.walk_key and c.key <> rowbell.track_witness()
                   order by c.key limit most);
  elsif exists (select from unnest(keys) as k where octet_length(k) > 1024) then
    perform rowbell.track_alert(builder, plan.name, 'omitted',
                                'a row whose key has more than 1024 bytes has no events');
  end if;
  last_key := keys[most];
  roots := array(
    select rowbell.due_root(k, tracker.walk_seq, tracker.walk_seq) from unnest(keys) as k
     where octet_length(k) <= 1024
       and (of_copies
            or (select true from rowbell.tracked_copies c where c.subscription_id = builder and c.key = k) is null)
       and (tracker.due_at is null or tracker.begun_at is null
            or (select true from rowbell.due_root_stored(builder, k)) is null));
  -- A resting root does not know of the walk's change, whose value a serializer may have sent.
  if of_copies and cardinality(roots) < cardinality(keys) and tracker.walk_seq > 0 then
    perform rowbell.serializers_repeat(plan, array(
      select rowbell.due_root(k, tracker.walk_seq, tracker.walk_seq) from unnest(keys) as k
       where k not in (select r.key from unnest(roots) r)));
  end if;
end $$;

-- INTERNAL for dispatcher, operator.
-- Ends a batch, and gives the tracker its next tick. Returns true instead if its tick is among `seqs`, `may_keep` is
-- true, and more work is due: that job then stays.
--   page     of the walk, if one was read: its `last_key`, and how many roots it has `passed`
--   failure  why no root can be read. Nothing is lost: the roots stay due, and a walk finds those that are unknown.
create or replace function rowbell.track_close(
  plan rowbell.object_plan, seqs bigint[], may_keep boolean, page jsonb, failure text,
  ticket text default rowbell.caller_ticket())
returns boolean
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  renewal constant interval := interval '30 s';   -- after a minute, a tick would count as a backlog
  builder constant int := (plan.declared).subscription_id;
  settle  constant interval := rowbell.track_settle((plan.declared).source);
  tracker rowbell.trackers;
  due     timestamptz;
begin
  perform rowbell.track_plan_check(rowbell.caller_of(ticket), plan);
  perform rowbell.track_walk_save(t, page ->> 'last_key', (page -> 'passed')::int, settle)
     from rowbell.trackers t where t.subscription_id = builder and page is not null;
  select * into tracker from rowbell.trackers t where t.subscription_id = builder;
  if failure is not null and tracker.problem is null and not (plan.declared).settings ? 'until_seq' then
    perform rowbell.track_alert(builder, plan.name, 'stopped', rowbell.worded_for_type(failure));
  end if;
  if failure is not null and (tracker.problem is null or not seqs <@ array[tracker.tick_seq])
     and tracker.begun_at is not null and rowbell.object_feeds_stream(plan.declared) then
    perform rowbell.strand(builder, array[coalesce(seqs[1], 0)], needs_reset => true);
  end if;
  due := (select d.due_at from rowbell.due_roots d
           where d.subscription_id = builder and d.due_at >= tracker.due_at order by d.due_at limit 1);
  update rowbell.trackers t set due_at = due, problem = rowbell.worded_for_type(failure)
   where t.subscription_id = builder and (t.due_at, t.problem) is distinct from (due, rowbell.worded_for_type(failure));
  due := case when due > clock_timestamp() + settle + '1 s' then now() else due end;   -- track_choose hastens it
  due := case when failure is null then least(due, tracker.walk_due_at) else clock_timestamp() + least(greatest(
    case when tracker.problem is not null then (now() - (tracker.alerted ->> 'stopped')::timestamptz) / 10 end,
    interval '1 s'), interval '30 s') end;
  if may_keep and tracker.tick_seq = any (seqs) and due <= clock_timestamp()
     and (select e.occurred_at from rowbell.events e where e.seq = tracker.tick_seq) > now() - renewal then
    return true;
  end if;
  -- Roots that come to rest one after another share a tick.
  due := case when due > clock_timestamp() then least(due + settle / 10, now() + renewal) else due end;
  perform rowbell.track_tick(builder, due, seqs);
  return false;
end $$;
