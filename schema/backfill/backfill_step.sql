-- One step of a backfill, which the housekeeper calls. A backfill walks each of its tables (rows/walks.sql), and makes
-- a job of each row:
--
--   waiting (for older transactions) --> rows --> sweep (waits until the jobs are delivered) --> done
--
-- A step's events, its jobs and the walk's position commit together. The events are stored as already fanned out, so no
-- relay sees them. They have a key and data but no op: code that does not know backfills treats them as domain events,
-- and sends their data as it is.
--
-- All rows of a walk have one version, from a seq that was taken after the subscription existed. The walk then waits
-- for the transactions that were open. So it reads every change with a lower version, and each change with a higher one
-- arrives as a live event.
--
-- Only backfill_read touches the application's table. It runs as the dispatcher, with the checks of
-- rows/table_open.sql. The walk of a tracked type reads copies instead (backfill_objects.sql).

-- Returns a text of everything that a walk's position and its choice of rows depend on. If this text changes, the walk
-- starts again. A restored dump changes the OID. Its keys may sort differently, so continuing could skip rows.
create or replace function rowbell.backfill_shape(target rowbell.subscriptions, publication rowbell.published)
returns text
language sql stable
return jsonb_build_array((publication).relation::oid, (publication).name, (publication).key,
                         (publication).scope, (publication).subscope, (publication).scope_lost,
                         (publication).tenant, (publication).soft_delete,
                         array(select a.atttypid || ' ' || a.attcollation from pg_attribute a
                                where a.attrelid = (publication).relation
                                  and a.attname = any (rowbell.columns_to_read(publication, (publication).key))
                                order by a.attnum),
                         (target).scope, (target).condition::text, rowbell.backfill_columns(target, publication))::text;

-- Notes what a backfill waits for. The longer it has waited, the less often it looks.
create or replace function rowbell.backfill_wait(subscription int, reason text) returns void
language sql
begin atomic
  update rowbell.backfills b
     set waits_for = reason, error = null,
         due_at = now() + least(greatest((now() - b.stepped_at) / 4, interval '20 ms'), interval '2 s')
   where b.subscription_id = subscription;
end;

-- Returns how many rows the next step may queue, or 0 if the backfill must wait.
--
-- Jobs are claimed in order, so a live event waits for the rows that were queued before it. Therefore only one step is
-- queued at a time, and steps shrink until the receiver takes one within a second. Waiting for an empty queue instead
-- would starve the backfill of a busy subscription. So would small steps that each wait for a backlog of live jobs:
-- a step has at least one row for ten of those. Jobs that only follow another of their subject are no sign of failure.
create or replace function rowbell.backfill_room(backfill rowbell.backfills, walk rowbell.index_walks) returns int
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  least_rows  constant int := 5;
  most_failed constant int := 1000;
  most_looked constant int := 10000;
  live_jobs   int;
begin
  -- Unlike `=`, `= any` keeps subscription_id in the order, so only one index fits
  -- (docs/internals/decisions/0006-plans.md).
  if (select count(*) from (
        select from (select j.blocked from rowbell.jobs_waiting j
                      where j.subscription_id = any (array[backfill.subscription_id])
                        and j.event_seq > walk.version_mark and j.state <> 'cancelled'
                      order by j.subscription_id desc, j.event_seq desc limit most_looked) newest
         where not newest.blocked limit most_failed) few) = most_failed then
    perform rowbell.backfill_wait(backfill.subscription_id,
                                  format('%s jobs or more that are waiting, held or poisoned', most_failed));
    return 0;
  end if;
  if exists (select from rowbell.jobs j
              where j.subscription_id = backfill.subscription_id
                and j.event_seq between backfill.first_seq and backfill.last_seq
                and (j.lease_until is null or j.lease_until < now())) then
    update rowbell.backfills o set step_rows = greatest(o.step_rows / 2, least_rows)
     where o.subscription_id = backfill.subscription_id and o.stepped_at < now() - interval '1 s';
    perform rowbell.backfill_wait(backfill.subscription_id, 'the receiver to take its jobs');
    return 0;
  end if;
  select count(*) into live_jobs
    from (select from rowbell.jobs j
           where j.subscription_id = backfill.subscription_id
             and j.event_seq > greatest(backfill.last_seq, walk.version_mark) limit most_looked) newer;
  return least(greatest(backfill.step_rows, live_jobs / 10), ceil(backfill.rate / 4));
end $$;

-- Ends a walk with the event rowbell.backfill.done, once none of its rows has an open or poisoned job. So that event
-- arrives last, and a receiver can remove the rows that it did not get.
create or replace function rowbell.backfill_end(
  target rowbell.subscriptions, publication rowbell.published, backfill rowbell.backfills, walk rowbell.index_walks)
returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  jobs record;
begin
  select count(*) filter (where j.state = 'open') as open, count(*) filter (where j.state = 'poisoned') as poisoned,
         count(*) filter (where j.state = 'cancelled') as cancelled
    into jobs
    from (select k.event_seq, 'open' as state from rowbell.jobs k
           where k.subscription_id = target.id and k.event_seq > walk.version_mark and k.event_seq <= backfill.last_seq
          union all
          select k.event_seq, case when k.state in ('poisoned', 'cancelled') then k.state else 'open' end
            from rowbell.jobs_waiting k
           where k.subscription_id = target.id
             and k.event_seq > walk.version_mark and k.event_seq <= backfill.last_seq) j
   where (select rowbell.event_is_read(e) from rowbell.events e where e.seq = j.event_seq);
  if jobs.open + jobs.poisoned > 0 then
    perform rowbell.backfill_wait(target.id, case when jobs.poisoned > 0
                                                  then format('%s poisoned jobs: requeue or cancel them', jobs.poisoned)
                                                  else 'the last rows to be delivered' end);
    return;
  end if;
  update rowbell.index_walks o set refused = o.refused + jobs.cancelled, rows_sent = o.rows_sent - jobs.cancelled
   where o.subscription_id = target.id and o.name = walk.name;
  walk := rowbell.walk_save(target.id, walk.name, walk.mark, 'done', null, 0);
  perform rowbell.queue_direct(target, rowbell.direct_events(
    target, 'rowbell.backfill.done', array[rowbell.published_subject(publication)],
    array[jsonb_build_object('table', coalesce((select t.type from rowbell.backfill_types(target) t
                                                 where t.tracker = walk.tracker_id and t.place = 1), publication.name),
                             'rows', walk.rows_sent, 'skipped', walk.refused,
                             'version', rowbell.row_version(walk.version_mark, 0, 0),
                             'tables_left', (select count(*) from rowbell.index_walks o
                                              where o.subscription_id = target.id and o.phase <> 'done'))],
    scopes => array[coalesce(target.scope, rowbell.scope_of(publication.tenant::text))]))
    where target.settings -> 'serializer' is distinct from 'true';   -- it has no handler for that
  perform rowbell.backfill_go_on(target.id);
end $$;

-- INTERNAL for dispatcher.
-- Begins a step: it starts, restarts or ends the current walk, or notes what the backfill waits for. If the step should
-- read rows, `most` is above 0, and published_id, columns and after_key tell backfill_read what to read.
-- For a tracked type, these three are NULL.
create or replace function rowbell.backfill_prepare(
  subscription int, out most int, out published_id int, out columns text[], out after_key text)
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set jit = off as $$
#variable_conflict use_variable
declare
  backfill    rowbell.backfills;
  target      rowbell.subscriptions;
  publication rowbell.published;
  walk        rowbell.index_walks;
  tracked     record;
  shape       text;
  serializers record;
begin
  most := 0;
  select * into strict backfill from rowbell.backfills o
   where o.subscription_id = subscription and not o.paused for update;
  select * into target from rowbell.subscriptions o where o.id = subscription;
  walk := rowbell.backfill_walk(target.id);
  if walk.tracker_id is null then
    select * into publication from rowbell.backfill_tables(target) t
     where t.id = walk.published_id and cardinality(t.key) > 0;
    shape := case when found then rowbell.backfill_shape(target, publication) end;
  else
    select * into tracked from rowbell.backfill_tracker(target, walk);
    publication := rowbell.published_named(tracked.root);
    shape := tracked.shape;
    walk.tracker_id := coalesce(tracked.tracker_id, walk.tracker_id);
  end if;
  if shape is null then   -- the table was unpublished, or the subscription no longer gets it
    update rowbell.index_walks o
       set phase = 'done', updated_at = now(), refused_rows = '{the subscription no longer gets the rows of this table}'
     where o.subscription_id = target.id and o.name = walk.name;
    perform rowbell.backfill_go_on(target.id);
  elsif publication.relation is null then
    raise exception 'table % is gone or not captured: see rowbell doctor', publication.name
      using errcode = 'undefined_table';
  elsif target.state <> 'active' or target.left_at is not null then
    perform rowbell.backfill_wait(
      target.id, 'the subscription, which ' || coalesce('is ' || nullif(target.state, 'active'), 'has left its file'));
  elsif walk.shape is distinct from shape then
    -- The next step opens the walk. Its transaction is younger than every writer that has a lower version.
    update rowbell.index_walks o
       set version_mark = nextval('rowbell.events_seq_seq'), shape = shape, tracker_id = walk.tracker_id, rows_sent = 0,
           warning = case when o.rows_sent = 0 then o.warning else format(
             'it started over after %s rows, which arrive again with new ids: '
             'a dump was restored, or the table or the subscription was changed', o.rows_sent) end
     where o.subscription_id = target.id and o.name = walk.name;
    update rowbell.backfills o set due_at = now(), stepped_at = now(), waits_for = null, error = null
     where o.subscription_id = target.id;
  else
    walk := rowbell.walk_open(target.id, walk.version_mark, walk.name, publication);
    serializers := rowbell.backfill_await_serializers(target, coalesce(walk.tracker_id, 0), backfill);
    backfill.last_seq := serializers.last_seq;
    if serializers.awaited is not null then
      perform rowbell.backfill_wait(target.id, 'the worker ' || serializers.awaited);
    elsif walk.phase = 'waiting' then
      update rowbell.index_walks o set rows_expected = 0   -- the table's estimate says nothing about one tenant
       where o.subscription_id = target.id and o.name = walk.name and o.rows_expected > 0
         and o.tracker_id is not null and target.scope is not null;
      perform rowbell.backfill_wait(target.id, 'older transactions to end');
    elsif walk.phase = 'sweep' then
      perform rowbell.backfill_end(target, publication, backfill, walk);
    elsif walk.tracker_id is not null then
      most := rowbell.backfill_room(backfill, walk);
    else
      most := rowbell.backfill_room(backfill, walk);
      published_id := publication.id;
      columns := rowbell.backfill_columns(target, publication);
      after_key := walk.after_key;
    end if;
  end if;
end $$;

-- INTERNAL for dispatcher.
-- Reads the rows after a key, until `most` of them belong to the subscription, or a limit is reached.
--   after_key  comes back as the last key that was read, or as NULL at the end of the table
--   images     the text of each row's values, as capture would store them
--   looked     the number of all rows that were read
create or replace function rowbell.backfill_read(
  subscription int, published_id int, columns text[], most int, inout after_key text,
  out keys text[], out scopes text[], out images text[], out looked int)
language plpgsql set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_variable
declare
  most_looked constant int := 1000;
  most_bytes  constant int := 2097152;
  alias       constant text := '"rowbell$r"';
  target      rowbell.subscriptions;
  publication rowbell.published;
  source      text;
  wanted      text;
  bytes       bigint := 0;
  key         text;
  scope       text;
  image       text;
begin
  select * into target from rowbell.subscriptions o where o.id = subscription;
  select * into publication from rowbell.published_tables() o where o.id = published_id;
  perform rowbell.table_lock(publication);   -- first, so that the names keep their columns
  publication := rowbell.published_to_read(publication);
  publication.sources := rowbell.backfill_sources(publication, columns);
  publication.include := columns;
  source := rowbell.table_open(target.owner, publication, publication.sources || publication.subscope);
  wanted := format('%s and ($3::text is null or split_part(%s, chr(31), 1) = $3::text)',
                   rowbell.row_alive_sql(publication), rowbell.capture_scope_sql(publication, alias));
  keys := '{}';
  scopes := '{}';
  images := '{}';
  looked := 0;
  for key, scope, image in execute rowbell.table_page_sql(publication, after_key is not null, source, format(
        ', %s, case when %s then %s::text end',
        rowbell.capture_scope_sql(publication, alias), wanted, rowbell.capture_values_sql(publication, alias)))
      using after_key, most_looked, target.scope loop
    looked := looked + 1;
    after_key := key;
    continue when image is null;
    keys := array_append(keys, key);
    scopes := array_append(scopes, scope);
    images := array_append(images, image);
    bytes := bytes + octet_length(key) + octet_length(image);
    if cardinality(keys) >= most or bytes >= most_bytes then
      return;
    end if;
  end loop;
  if looked < most_looked then
    after_key := null;
  end if;
end $$;

-- Queues the jobs of some new events, and returns their number. A condition has the same input and outcomes as in
-- relay/sql/fan_out.sql: an unwanted event is removed, and the job of one without a verdict is poisoned.
create or replace function rowbell.backfill_fan_out(target rowbell.subscriptions, seqs bigint[]) returns int
language plpgsql as $$
declare
  unwanted bigint[];
  poisoned bigint[];
begin
  if target.condition is not null then
    select coalesce(array_agg(seq order by seq) filter (where verdict = 'true' or verdict is null), '{}'),
           array_agg(seq) filter (where verdict <> 'true'), array_agg(seq) filter (where verdict is null)
      into seqs, unwanted, poisoned
      from rowbell.condition_verdicts(target.id, seqs);
    delete from rowbell.event_values v where v.event_seq = any (unwanted);
    delete from rowbell.events e where e.seq = any (unwanted);
  end if;
  perform rowbell.queue_direct(target, seqs);
  if poisoned is not null then
    -- The range serves the index, because the planner may use an array only as a filter.
    perform rowbell.job_fail(j, 'condition', null) from rowbell.jobs j
      where j.subscription_id = target.id and j.event_seq >= seqs[1] and j.event_seq = any (poisoned);
    perform rowbell.jobs_alert_poisoned(target.id, 'condition', poisoned);
  end if;
  return cardinality(seqs);
end $$;

-- Locks a backfill and returns its current walk. Raises an error unless that is reading rows.
create or replace function rowbell.backfill_reading(subscription int) returns rowbell.index_walks
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  walk constant rowbell.index_walks := rowbell.backfill_walk(subscription);
begin
  perform from rowbell.backfills b where b.subscription_id = subscription and not b.paused for update;
  if not found or walk.phase is distinct from 'rows' then
    raise exception 'rowbell: no backfill of subscription % is reading rows', subscription
      using errcode = 'object_not_in_prerequisite_state';
  end if;
  return walk;
end $$;

-- Ends a step that has looked at some rows, up to the walk's after_key, and has recorded the events `seqs`. It queues
-- their jobs, returns their number, and sets the size and the time of the next step.
-- `asked` has its jobs for serializers.
create or replace function rowbell.backfill_save(
  target rowbell.subscriptions, walk rowbell.index_walks, seqs bigint[], looked int, refused text[],
  asked bigint[] default '{}')
returns bigint
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  most_rows constant int := 1000;
  sent      bigint;
begin
  sent := rowbell.backfill_fan_out(target, seqs) + cardinality(asked);
  seqs := seqs || asked;
  update rowbell.index_walks o set rows_sent = o.rows_sent + sent
   where o.subscription_id = target.id and o.name = walk.name;
  perform rowbell.walk_save(
    target.id, walk.name, walk.mark, case when walk.after_key is null then 'sweep' else 'rows' end,
    walk.after_key, looked, refused);
  update rowbell.backfills b
     set step_rows = case when cardinality(seqs) >= b.step_rows
                               and (b.waits_for is null or b.stepped_at > now() - interval '0.5 s')
                          then least(2 * b.step_rows, most_rows) else b.step_rows end,
         first_seq = coalesce(seqs[1], b.first_seq), last_seq = coalesce(seqs[cardinality(seqs)], b.last_seq),
         stepped_at = now(), waits_for = null, error = null,
         due_at = now() + coalesce(sent / b.rate, 0) * interval '1 s'
   where b.subscription_id = target.id;
  return sent;
end $$;

-- INTERNAL for dispatcher.
-- Makes events and jobs of the rows that backfill_read returned, and saves the walk. Returns the number of jobs.
create or replace function rowbell.backfill_queue(
  subscription int, columns text[], keys text[], scopes text[], images text[], looked int, after_key text)
returns bigint
language plpgsql security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
#variable_conflict use_variable
declare
  walk        rowbell.index_walks := rowbell.backfill_reading(subscription);
  target      rowbell.subscriptions;
  publication rowbell.published;
  seqs        bigint[];
begin
  select * into target from rowbell.subscriptions o where o.id = subscription;
  select * into publication from rowbell.backfill_tables(target) t where t.id = walk.published_id;
  if walk.shape is distinct from rowbell.backfill_shape(target, publication)
     or columns is distinct from rowbell.backfill_columns(target, publication) then
    return 0;   -- the shape changed while the rows were read, so the next step starts again
  end if;

  select rowbell.direct_events(
           target, 'rowbell.backfill.read', array_agg((select rowbell.published_subject(publication)) || '/' || r.key),
           array_agg(jsonb_build_object('table', publication.name, 'key', r.key, 'op', 'read')),
           array_agg(r.key), array_agg(r.scope)),
         array_agg(r.image)
    into seqs, images
    from unnest(keys, scopes, images) as r (key, scope, image)
   where rowbell.key_fits(r.key) and (target.scope is null or split_part(r.scope, chr(31), 1) = target.scope);
  if rowbell.values_columns(target) <> '{}' then
    insert into rowbell.event_values (event_seq, subscription_id, published_id, mark, place, columns, new)
      select r.seq, target.id, publication.id, walk.version_mark, 0,
             (select rowbell.values_label(publication.relation, rowbell.table_columns(publication.relation),
                                          columns::name[], rowbell.backfill_sources(publication, columns))),
             r.image::jsonb[]
        from unnest(seqs, images) as r (seq, image);
  end if;

  walk.after_key := after_key;
  return rowbell.backfill_save(
    target, walk, seqs, looked,
    array(select left(k, 80) || ': this key cannot be an address' from unnest(keys) k where not rowbell.key_fits(k)));
end $$;

-- INTERNAL for dispatcher.
-- Runs a step of the backfill whose turn it is. Returns the number of new jobs, and the time until the next call (NULL
-- if no backfill is running). Backfills take at most half of the session's time. A backfill that fails or is slow
-- again is postponed, so that the others go on.
create or replace function rowbell.backfill_step(out queued bigint, out wait_ms bigint)
language plpgsql set search_path = pg_catalog, pg_temp set lock_timeout = '100ms' as $$
declare
  subscription int;
  party   text;
  step    record;
  page    record;
  failure text;
  took    interval;
begin
  queued := 0;
  select * into subscription, party from rowbell.backfill_turn_take();
  if subscription is not null then
    begin
      step := rowbell.backfill_prepare(subscription);
      if step.most > 0 and step.published_id is null then
        queued := rowbell.backfill_queue_objects(subscription, step.most);
      elsif step.most > 0 then
        page := rowbell.backfill_read(subscription, step.published_id, step.columns, step.most, step.after_key);
        queued := rowbell.backfill_queue(
          subscription, step.columns, page.keys, page.scopes, page.images, page.looked, page.after_key);
      end if;
    exception
      when object_in_use or lock_not_available or serialization_failure or deadlock_detected then
        update rowbell.backfills b set waits_for = 'a lock', error = null, due_at = now() + interval '1 s'
         where b.subscription_id = subscription;
      when query_canceled or others then
        failure := case when sqlstate = '42501' and sqlerrm ~ '^permission denied for (table|schema) '
                        then format('%s: grant the dispatchers (%I) select on the table, and usage on its schema',
                                    sqlerrm, current_user)
                        else left(sqlerrm, 1000) end;
        update rowbell.backfills b set error = failure, due_at = now() + interval '2 s'
         where b.subscription_id = subscription;
    end;
  end if;
  took := clock_timestamp() - now();
  perform rowbell.backfill_turn_end(party, took);
  if took > interval '3 s' and subscription is not null and rowbell.overrun_counts('backfill ' || subscription) then
    update rowbell.backfills b set due_at = greatest(b.due_at, now() + 10 * took)
     where b.subscription_id = subscription;
  end if;
  -- A backfill that is due and was not found is locked by its owner's transaction.
  select 1000 * extract(epoch from greatest(min(b.due_at) - clock_timestamp(), took)) into wait_ms
    from rowbell.backfills b
   where not b.paused and (subscription is not null or b.due_at > now()) having count(*) > 0;
end $$;
