-- Tells live pages of stranded changes (objects/stranded.sql). A page gets the address where the tenant is certain.
-- Otherwise all pages get a reset, and the failures of the next half minute share the next one.

-- INTERNAL for dispatcher.
-- Notes the server that appends to a stream. Returns whether it is another than before.
create or replace function rowbell.stream_note_server(stream int) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  update rowbell.streams t set timeline = rowbell.timeline(), system_identifier = rowbell.cluster_id()
   where t.id = stream and t.state = 'on'
     and (t.timeline, t.system_identifier) <> (rowbell.timeline(), rowbell.cluster_id());
  return found;
end $$;

-- INTERNAL for dispatcher.
-- Appends an entry without a job, by the rules of dispatcher/stream/sql/stream_append.sql. The defaults make a
-- `damaged` entry, which resets every client. It goes past Redis, so all gateways are woken by NOTIFY.
create or replace function rowbell.stream_append_one(
  stream int, seq bigint, scope text default '*', name text default '', key text default null,
  op text default 'damaged')
returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  has_moved boolean;
  appended  bigint;
begin
  perform pg_advisory_xact_lock(:LOCK_STREAM_APPEND, stream);
  has_moved := rowbell.stream_note_server(stream);
  insert into rowbell.stream_log as l (stream_id, position, prev, event_seq, scope, name, key, op)
  select stream,
         greatest(n.position + 1, (extract(epoch from clock_timestamp()) * 1000000)::bigint)
           + case when has_moved then 60000000 else 0 end,
         coalesce(n.position, 0), seq, scope, stream_append_one.name, key, op
    from rowbell.streams t
    left join (select e.position from rowbell.stream_log e
                where e.stream_id = stream order by e.position desc limit 1) n on true
   where t.id = stream and t.state = 'on'
  returning l.position into appended;
  perform rowbell.notify(:CHANNEL_STREAM, appended::text);
end $$;

-- Appends a reset if a stranded change needs one, and the last one is old enough. It covers all that are stranded.
create or replace function rowbell.rescue_by_reset(stream int) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  since constant timestamptz := now() - interval '30 s';
  cause constant bigint := (
    select c.event_seq from rowbell.stranded_changes c where c.needs_reset
     order by c.needs_reset, c.event_seq limit 1);
begin
  if cause is null or exists (
       select from rowbell.stream_log l
        where l.stream_id = stream and l.scope = '*' and l.position > (extract(epoch from since) * 1000000)::bigint
          and l.op = 'damaged' and l.appended_at between since and now()) then
    return false;
  end if;
  perform rowbell.stream_append_one(stream, cause);
  delete from rowbell.stranded_changes;   -- clients see the reset only after the commit, and so after these
  return true;
end $$;

-- True if the stream learns of an event through this builder. For a tracker's own jobs, see track_stream_failed.
create or replace function rowbell.builder_feeds_stream(builder int, event rowbell.events) returns boolean
language sql stable
return (event).data is null and exists (
  select from rowbell.built_types() o
   where o.subscription_id = builder
     and rowbell.object_feeds_stream(o, (select t.published_id from rowbell.event_types t
                                          where t.id = (event).type_id)));

-- Gives the stream the address of a poisoned event. It makes no job, since that is what has failed. Returns false if
-- this fails too, or is not enough, because a builder would have found a root for it.
create or replace function rowbell.rescue_event(stream rowbell.streams, event rowbell.events) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  takers constant int[] := array(select * from rowbell.routes_matching(event.type_id, event.scope));
begin
  if event.poisoned_at is null then   -- it was requeued meanwhile
    return true;
  -- One that was cancelled has a job of the stream.
  elsif event.fanned_out_at is null and event.op is not null and stream.subscription_id = any (takers) then
    perform rowbell.stream_append_one(stream.id, event.seq, event.scope, rowbell.event_table(t.type, event.op),
                                      event.key, event.op)
       from rowbell.event_types t where t.id = event.type_id;
  end if;
  return not exists (select from unnest(takers) as taker where rowbell.builder_feeds_stream(taker, event));
exception when others then
  if rowbell.error_spares_no_table(sqlstate) then
    raise;
  end if;
  return false;
end $$;

-- INTERNAL for dispatcher.
-- Takes the next stranded changes, and does what needs none of the application's tables. Returns how many it has
-- `taken`, and the `jobs` whose roots must be looked up. A step that appends holds up the appenders, so it has no jobs.
create or replace function rowbell.rescue_take(out taken int, out jobs rowbell.stranded_changes[])
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off as $$
declare
  most   constant int := 100;
  stream constant rowbell.streams := (select t from rowbell.streams t);
  change rowbell.stranded_changes;
  event  rowbell.events;
begin
  taken := 0;
  if stream.state <> 'on' or rowbell.rescue_by_reset(stream.id) then
    return;
  end if;
  for change in
      with next as (
        select k.ctid as at, k.builder is null as is_event from rowbell.stranded_changes k where not k.needs_reset
         order by k.needs_reset, k.event_seq limit most)
      delete from rowbell.stranded_changes c
       where c.ctid = any (array(select n.at from next n where n.is_event = (select bool_or(is_event) from next)))
      returning * loop
    taken := taken + 1;
    select * into event from rowbell.events e where e.seq = change.event_seq;
    if change.builder is null then
      perform rowbell.strand(null, array[event.seq], needs_reset => true)
        where case when event.seq is not null then not rowbell.rescue_event(stream, event) end;
    elsif event.seq is not null and rowbell.builder_feeds_stream(change.builder, event) then
      if event.key is null then
        perform rowbell.strand(change.builder, array[event.seq], needs_reset => true);
      else
        jobs := jobs || change;
      end if;
    end if;
  end loop;
end $$;

-- Gives the stream the roots of a builder's jobs, as building them would. Returns false if a root or its tenant is
-- unknown. That is so for a tracker, which knows what has changed only by reading the object.
create or replace function rowbell.rescue_jobs(builder int, seqs bigint[]) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  plan    rowbell.object_plan;
  changes rowbell.object_change[];
begin
  foreach plan in array rowbell.object_plans(builder) loop
    continue when not rowbell.object_feeds_stream(plan.declared);
    if (plan.declared).source ? 'track' then
      return false;
    end if;
    plan.place := 1;
    changes := rowbell.object_streamed(plan, rowbell.builder_changes(
      array[plan], seqs, true, array[rowbell.object_lookups(plan, seqs, true)]));
    perform rowbell.builder_store(array[plan], seqs, array(select c from unnest(changes) c where not c.is_wanted),
                                  null, fans_out => false);
    if exists (select from unnest(changes) c
                where c.problem is not null
                  and (c.key is null or (plan.declared).settings ? 'scope_node' and c.scope is null)) then
      return false;
    end if;
  end loop;
  return true;
end $$;

-- INTERNAL for dispatcher.
-- Does one step, and returns the number of stranded changes that it has handled. Those of a busy table stay.
create or replace function rowbell.stream_rescue() returns int
language plpgsql set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  step  constant record := rowbell.rescue_take();
  done  int := step.taken;
  batch record;
begin
  for batch in select j.builder, array_agg(distinct j.event_seq) as seqs, count(*) as changes
                 from unnest(step.jobs) j group by j.builder loop
    begin
      perform rowbell.strand(batch.builder, batch.seqs[:1], needs_reset => true)
        where not rowbell.rescue_jobs(batch.builder, batch.seqs);
    exception when object_in_use or lock_not_available or transaction_rollback then
      perform rowbell.strand(batch.builder, batch.seqs);
      done := done - batch.changes;
    when others or query_canceled then
      perform rowbell.strand(batch.builder, batch.seqs[:1], needs_reset => true);
    end;
  end loop;
  return done;
end $$;
