-- A receipt is a token with which a client can wait for the effects of its own transaction.
--
-- It holds the transaction's id and start time, the highest seq so far, and the cluster. The writing transaction never reads
-- rowbell.events, which would cause conflicts between serializable writers. Instead, receipt_status finds the lowest seq that the
-- transaction's events can have.

-- A keyed hash (nested SHA-256), so that clients cannot forge or change a token.
create or replace function rowbell.receipt_hash(body text) returns text
language sql stable security definer set search_path = pg_catalog, pg_temp
begin atomic
  select left(encode(sha256(convert_to(i.receipt_key || encode(sha256(convert_to(i.receipt_key || body, 'UTF8')), 'hex'), 'UTF8')), 'hex'), 32)
    from rowbell.installation i;
end;

-- Names this cluster and its standbys. A transaction's id means nothing in another cluster, such as one that a dump was restored to.
create or replace function rowbell.receipt_cluster() returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return left(encode(sha256(int8send((pg_control_system()).system_identifier)), 'hex'), 8);
end $$;

-- The last field of a receipt: 8 digits name its cluster, and 24 sign that and the other fields.
create or replace function rowbell.receipt_signature(body text, cluster text) returns text
language sql stable
return cluster || left(rowbell.receipt_hash(body || '.' || cluster), 24);

-- PUBLIC for everybody.
-- Returns a receipt for this transaction. Call it last: it does not cover later changes.
create or replace function rowbell.receipt() returns text
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  newest bigint := coalesce(pg_sequence_last_value('rowbell.events_seq_seq'), 0);
  began  bigint := extract(epoch from transaction_timestamp()) * 1000000;
  body   text;
begin
  select format('r2.%s.%s.%s.%s', i.id, pg_current_xact_id(), began, newest) into body from rowbell.installation i;
  return body || '.' || rowbell.receipt_signature(body, rowbell.receipt_cluster());
end $$;

-- A seq below all events of a transaction that began at this time, in microseconds. 1 s allows for a clock that is set back.
create or replace function rowbell.receipt_low(began bigint) returns bigint
language sql stable
return rowbell.seq_before(timestamptz 'epoch' + began * interval '1 microsecond' - interval '1 s');

-- The events that a receipt or an event's id stands for: those of the transaction `writer` with low < seq <= newest.
-- state: as in receipt_status. The other columns are valid only if it is committed.
create or replace function rowbell.receipt_events(token text, out state text, out writer xid8, out low bigint, out newest bigint)
language plpgsql stable set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  part text[] := regexp_match(token, '^(r2\.([0-9a-f]{1,64})\.([0-9]{1,20})\.([0-9]{1,19})\.([0-9]{1,19}))\.([0-9a-f]{32})$');
  cluster text := left(part[6], 8);
begin
  if token ~ '^[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}$' then
    newest := rowbell.event_seq(token::uuid);
    low := newest - 1;
    -- The whole id must match: a seq is easy to guess, and after a failover it can belong to another event.
    select e.xact into writer from rowbell.events e where e.seq = newest and rowbell.event_id(e.occurred_at, e.seq) = token::uuid;
    state := case when not found then 'unknown' when writer = pg_current_xact_id_if_assigned() then 'in_progress' else 'committed' end;
    return;
  end if;
  if part[6] = rowbell.receipt_hash(part[1]) then
    cluster := null;   -- a receipt of 0.2 or earlier names none
  end if;
  if part is null or cluster is not null and rowbell.receipt_signature(part[1], cluster) <> part[6]
     or not exists (select from rowbell.installation i where i.id = part[2]) then
    state := 'unknown';
    return;
  end if;
  writer := part[3]::xid8;
  newest := part[5]::bigint;
  if cluster is distinct from rowbell.receipt_cluster() then
    low := rowbell.receipt_low(part[4]::bigint);
    if exists (select from rowbell.events e where e.seq > low and e.seq <= newest and e.xact = writer) then
      state := 'committed';
      return;
    elsif cluster is not null or (select i.system_identifier from rowbell.installation i) <> (pg_control_system()).system_identifier then
      state := 'unknown';
      return;
    end if;
  end if;
  begin
    -- NULL means that the transaction is too old to have a status, so it has ended.
    state := replace(coalesce(pg_xact_status(writer), 'committed'), ' ', '_');
  exception when invalid_parameter_value then
    state := 'aborted';   -- the id is in the future: a failover lost the transaction
  end;
  -- If it committed after our snapshot was taken, we would find no events and report that none is pending.
  if state = 'committed' and not pg_visible_in_snapshot(writer, pg_current_snapshot()) then
    state := 'in_progress';
  end if;
  if state = 'committed' then
    low := rowbell.receipt_low(part[4]::bigint);
  end if;
end $$;

-- True while a tracker may have yet to read a root for these events. The event of a root, or of a child that has the
-- root's key, does not wait for earlier changes of other roots. The roots of other events are not known here, so they
-- wait for all earlier changes. A tracker that is paused or has stopped does not count, like a held job.
create or replace function rowbell.tracker_is_open(builder int, seqs bigint[]) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  tracker  constant rowbell.trackers := (select t from rowbell.trackers t where t.subscription_id = builder);
  declared constant rowbell.object_types := (rowbell.track_types(builder))[1];
  root     constant rowbell.published := rowbell.published_named(declared.source ->> 'from');
  changes  record;
begin
  if tracker.begun_at is null or tracker.problem is not null
     or (select s.state <> 'active' from rowbell.subscriptions s where s.id = builder) then
    return false;
  end if;
  with joined as materialized (
    select (rowbell.published_named(n.name)).id, bool_and(rowbell.link_is_key(root, declared.settings, n.id)) as has_key
      from rowbell.join_nodes(declared.settings) n where n.id > 1 group by n.name)
  select min(e.seq) as first_seq, max(e.seq) as last_seq, bool_or(e.key is null) as has_bulk,
         bool_or(not j.has_key) as has_search, count(j.id) > 0 as has_joined, array_agg(e.key) as keys
    into changes
    from unnest(seqs) as job cross join lateral (select * from rowbell.events x where x.seq = job offset 0) e
    left join joined j on j.id = (select t.published_id from rowbell.event_types t where t.id = e.type_id);
  if changes.has_bulk then
    return rowbell.tracker_has_work(builder, changes.last_seq, with_failed => false);
  end if;
  return (array[tracker.walk_seq, tracker.next_walk_seq] && seqs)
      or case when changes.has_joined
              then exists (select from rowbell.due_roots d
                            where d.subscription_id = builder and d.first_seq <= changes.last_seq
                              and (changes.has_search or d.last_seq >= changes.first_seq))
              else exists (select from unnest(changes.keys) as k
                            where (select d.first_seq <= changes.last_seq from rowbell.due_roots d
                                    where d.ctid = (select s.at from rowbell.due_root_stored(builder, k) s))) end
      or exists (select from rowbell.jobs j   -- see track_choose
                  where j.subscription_id = builder and j.event_seq > changes.first_seq
                    and (select (e.data #> '{causes,0}')::bigint <= changes.last_seq
                                and (changes.has_search or (e.data #> '{causes,1}')::bigint >= changes.first_seq)
                           from rowbell.events e where e.seq = j.event_seq));
end $$;

-- PUBLIC for record, gateway, operator.
-- The status of a receipt's transaction, or of the one event whose id is given. state: in_progress, committed, aborted, or unknown
-- (neither a receipt of this installation nor a visible event; or a receipt from another cluster, whose events are not here).
-- fanned_out: no event is pending. indexed: also, no index job is open, and trackers have read the roots.
-- Counts up to 1,000 jobs per lane, of the first 10,000 events. Held, poisoned and cancelled jobs do not count.
-- first_seq: the seq of the first event, or NULL.
create or replace function rowbell.receipt_status(token text)
returns table (state text, events bigint, pending bigint, poisoned bigint, webhook bigint, index bigint, sse bigint,
               fanned_out boolean, indexed boolean, first_seq bigint)
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set jit = off as $$
#variable_conflict use_column
declare
  writer xid8;
  low    bigint;
  newest bigint;
begin
  select * into state, writer, low, newest from rowbell.receipt_events(token);
  if state <> 'committed' then
    fanned_out := false;
    indexed := false;
    return next;
    return;
  end if;
  -- Each lookup is a subquery for one primary key, so no statistics can turn it into a join of whole tables (docs/internals/decisions/0006).
  with listed as materialized (
    select e.seq, e.fanned_out_at, e.poisoned_at, e.fanout, e.fanout_via from rowbell.events e
     where e.seq > low and e.seq <= newest and e.xact = writer order by e.seq limit 10000),
  mine as materialized (
    select l.* from listed l
    union all   -- the net change of a covered event may come after the list's end
    select e.*
      from (select distinct l.fanout_via[1] as seq from listed l
             where l.fanout is null and l.fanout_via[1] > (select max(k.seq) from listed k)) as survivor
     cross join lateral (select x.seq, x.fanned_out_at, x.poisoned_at, x.fanout, x.fanout_via from rowbell.events x
                          where x.seq = survivor.seq offset 0) e),
  made as (
    select m.seq, f.subscription_id from mine m cross join unnest(m.fanout) as f(subscription_id)
    union   -- a coalesced event is covered by the later event's job
    select v.seq, f.subscription_id
      from (select distinct unnest(m.fanout_via) as seq from mine m) as v
     cross join unnest((select e.fanout from rowbell.events e where e.seq = v.seq)) as f(subscription_id)
     where (select s."coalesce" from rowbell.subscriptions s where s.id = f.subscription_id)),
  jobs as materialized (
    select m.*, (select rowbell.kind_lane(s.kind) from rowbell.subscriptions s where s.id = m.subscription_id) as kind
      from made m),
  -- Each lane has its own limit, or open webhooks could hide the index jobs.
  open as materialized (
    select lane.kind
      from unnest('{webhook,index,sse}'::text[]) as lane(kind)
     cross join lateral (
       select from jobs q
        where q.kind = lane.kind
          and ((select true from rowbell.jobs j where j.subscription_id = q.subscription_id and j.event_seq = q.seq)
               or (select w.state = 'waiting' from rowbell.jobs_waiting w where w.subscription_id = q.subscription_id and w.event_seq = q.seq))
        limit 1000) as few
    union all   -- the job of a joined table ends before the jobs of its parents
    select 'index'
      from (select q.subscription_id, min(q.seq) as first, max(q.seq) as last, array_agg(q.seq) as seqs
              from jobs q where q.kind = 'index' group by q.subscription_id) i
     where case when (select true from rowbell.trackers t where t.subscription_id = i.subscription_id)
                then rowbell.tracker_is_open(i.subscription_id, i.seqs)
                when (select s.settings ? 'joined' from rowbell.subscriptions s where s.id = i.subscription_id)
                then rowbell.join_is_open(i.subscription_id, i.first, i.last) end)
  select * into events, pending, poisoned, first_seq, webhook, index, sse
    from (select count(*), count(*) filter (where m.fanned_out_at is null and m.poisoned_at is null),
                 count(*) filter (where m.fanned_out_at is null and m.poisoned_at is not null), min(m.seq) from mine m) as of_events,
         (select count(*) filter (where o.kind = 'webhook'), count(*) filter (where o.kind = 'index'),
                 count(*) filter (where o.kind = 'sse') from open o) as of_jobs;
  fanned_out := pending = 0;
  indexed := pending = 0 and index = 0;
  return next;
end $$;

-- PUBLIC for everybody.
-- Waits until the events of a receipt, or the event with this id, are fanned out (until => 'fanout') or also indexed ('index').
-- Returns false at the timeout, if the transaction aborted, or if an event is poisoned. Fails with no_data_found for an unknown token.
-- It polls, because a function cannot receive notifications. The timeout is limited, because the caller's snapshot delays vacuum.
create or replace function rowbell.wait(token text, until text default 'fanout', timeout interval default '5 seconds') returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  began  constant timestamptz := clock_timestamp();
  pause  interval := '2 ms';
  status record;
begin
  if (until in ('fanout', 'index') and timeout between '0' and '30 seconds') is not true then
    raise exception 'rowbell.wait: until must be fanout or index, and timeout from 0 to 30 seconds' using errcode = 'invalid_parameter_value';
  end if;
  -- It would wait in vain for its own events or in an old snapshot, and hold its row locks meanwhile.
  if pg_current_xact_id_if_assigned() is not null or current_setting('transaction_isolation') in ('repeatable read', 'serializable') then
    raise exception 'rowbell.wait: it needs a READ COMMITTED transaction that has written nothing'
      using errcode = 'invalid_transaction_state', hint = 'Commit first, then call it in a transaction of its own.';
  end if;
  loop
    select * into status from rowbell.receipt_status(token);
    if status.state = 'unknown' then
      raise exception 'rowbell.wait: % is neither a receipt of this installation nor the id of an event', quote_nullable(left(token, 200))
        using errcode = 'no_data_found', hint = 'An event is known from its commit until it is pruned.';
    elsif status.state = 'aborted' or status.poisoned > 0 then
      return false;
    elsif status.indexed or (status.fanned_out and until = 'fanout') then
      return true;
    elsif clock_timestamp() >= began + timeout then
      return false;
    end if;
    perform pg_sleep_for(least(pause, began + timeout - clock_timestamp()));
    pause := least(pause * 2, '50 ms');
  end loop;
end $$;

-- PUBLIC for everybody.
-- Waits until the events of a receipt, or one event, have reached a stage.
create or replace function rowbell.wait(event uuid, until text default 'fanout', timeout interval default '5 seconds') returns boolean
language sql
return rowbell.wait(event::text, until, timeout);

-- PUBLIC for record.
-- True if this server, which may be a lagging replica, has all changes up to a stream position. An entry commits after its change, and
-- a replica replays commits in order.
create or replace function rowbell.stream_reached("position" bigint) returns boolean
language sql stable security definer set search_path = pg_catalog, pg_temp
begin atomic
  select exists (select from rowbell.stream_log l where l.stream_id = 1 and l.position >= $1)
         or exists (select from rowbell.streams t where t.id = 1 and t.off_position >= $1);
end;
