-- The short way of a fan-out (docs/internals/decisions/0002-jobs.md). It does what relay/sql/fan_out.sql would do, or
-- leaves the event to that statement. Its queries rely on the planner settings of our processes' sessions.

-- Returns the result of a subscription's condition, or NULL if only relay/sql/fan_out.sql can tell.
create or replace function rowbell.plain_verdict(target rowbell.subscriptions, event rowbell.events) returns jsonb
language plpgsql stable as $$
declare
  type_name text;
  stored    rowbell.event_values;
begin
  select t.type into type_name from rowbell.event_types t where t.id = event.type_id;
  if not rowbell.condition_may_read_values(target.condition) then
    return rowbell.condition_alone(coalesce(event.data, rowbell.event_address(type_name, event.key, event.op)),
                                   target.condition);
  end if;
  select * into stored from rowbell.event_values v where v.event_seq = event.seq and v.subscription_id = 0;
  return rowbell.condition_alone(
    rowbell.plain_data(target, event, type_name, stored, array_remove(target.condition_columns, null)),
    target.condition);
end $$;

-- Fans out events that the caller has locked or written, in the order of the array, which must be that of their seqs.
-- It stops at the first one that it must leave to a relay's general pass. `fanned` counts the events before that one,
-- and `jobs` their ready jobs. Without `judges` it stops at any condition, because only a relay can put a slow one
-- aside.
--
-- It notifies the dispatchers, so the caller sets synchronous_commit first. If that commit waits for the disk, it
-- holds NOTIFY's lock meanwhile, and a writer that wakes a relay waits for it.
create or replace function rowbell.fan_out_few(events rowbell.events[], judges boolean, out fanned int, out jobs int)
language plpgsql as $$
declare
  -- Above these, the general pass is cheaper.
  most_targets  constant int := 8;   -- of one event
  verdicts_left int := case when judges then 6 else 0 end;
  event         rowbell.events;
  matched       rowbell.events;      -- `targets` are those of its type and scope
  targets       rowbell.subscriptions[];
  target        rowbell.subscriptions;
  verdict       jsonb;
  takers        int[];
  -- The hints for dispatchers, as in relay/sql/enqueue.sql.
  kinds         text[] := array[]::text[];
  shards        text[];              -- for each of the kinds
  woken         int[] := array[]::int[];
begin
  fanned := 0;
  jobs := 0;
  <<batch>>
  foreach event in array coalesce(events, '{}') loop
    if event.key is null then
      exit when event.op is not null;   -- it may be a DDL event, which subscriptions can skip
      perform from rowbell.schedule_runs r where r.event_seq = event.seq;
      exit when found;                  -- it may replace earlier runs
    end if;
    if (event.type_id, event.scope) is distinct from (matched.type_id, matched.scope) then
      matched := event;
      -- One query, so that a subscription and its routes are of the same snapshot.
      targets := array(select (select s from rowbell.subscriptions s where s.id = r.subscription_id)
                         from rowbell.routes_matching(event.type_id, event.scope) r
                        order by r.subscription_id limit most_targets + 1);
      exit when cardinality(targets) > most_targets;
    end if;

    takers := array[]::int[];
    foreach target in array targets loop
      exit batch when target.takes_turns is not false;
      if target."coalesce" then
        exit batch when exists (select from unnest(events) l where l.subject = event.subject and l.seq > event.seq);
      end if;
      if target.condition is not null then
        exit batch when verdicts_left = 0 or target.condition_aside;
        verdicts_left := verdicts_left - 1;
        verdict := rowbell.plain_verdict(target, event);
        continue when verdict in ('false', 'null');
        exit batch when verdict is distinct from 'true';
      end if;
      takers := array_append(takers, target.id);
    end loop;

    -- Only the transaction that marks an event gives it jobs (G3).
    update rowbell.events e set fanned_out_at = now(), fanout = takers, fanout_via = null
     where e.seq = event.seq and e.fanned_out_at is null;
    exit when not found;
    fanned := fanned + 1;
    foreach target in array targets loop
      continue when target.id <> all (takers);
      if target.state <> 'active' then
        insert into rowbell.jobs_waiting (subscription_id, event_seq, state, subject)
          values (target.id, event.seq, 'held',
                  case when target.ordered
                       then rowbell.order_key(event.subject, event.scope, target.order_by_scope) end);
        continue;
      end if;
      insert into rowbell.jobs (subscription_id, event_seq) values (target.id, event.seq);
      jobs := jobs + 1;
      continue when target.id = any (woken);
      woken := array_append(woken, target.id);
      kinds := case when target.kind = any (kinds) then kinds else array_append(kinds, target.kind) end;
      shards[array_position(kinds, target.kind)] :=
        concat_ws(' ', shards[array_position(kinds, target.kind)], target.kind, target.id % :SHARD_COUNT, event.seq);
    end loop;
    exit when cardinality(woken) > 100;   -- a hint has at most 8,000 bytes
  end loop;

  for nth in 1 .. cardinality(kinds) loop
    perform rowbell.jobs_hint(concat(shards[nth], ' /', array_to_string(woken, ',')));
  end loop;
end $$;

-- INTERNAL for relay.
-- Folds and fans out a batch that the caller has locked; the arguments are those of rowbell.net_fold. Its next query
-- sees what the fold has written, so no second pass is needed.
--   uncovered       how many events the fold has left
--   events, jobs    how many of them were fanned out, and their ready jobs
--   oldest, newest  when they were captured
create or replace function rowbell.pass_few(
  flagged tid[], seqs bigint[],
  out uncovered int, out events int, out jobs int, out oldest timestamptz, out newest timestamptz)
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  small_bytes constant int := 65536;   -- the general pass need not read an event's data
  event       rowbell.events;
  batch       rowbell.events[];
  done        record;
begin
  if seqs is null then
    return;
  elsif flagged is not null then
    perform rowbell.net_fold(flagged, seqs);
  end if;
  uncovered := 0;
  for event in select * from rowbell.events e where e.seq = any (seqs) order by e.seq loop
    continue when coalesce(event.fanned_out_at, event.poisoned_at, event.retry_at) is not null;
    if uncovered = coalesce(cardinality(batch), 0) and coalesce(pg_column_size(event.data), 0) <= small_bytes then
      batch := array_append(batch, event);
    end if;
    uncovered := uncovered + 1;
    oldest := least(oldest, event.occurred_at);
    newest := greatest(newest, event.occurred_at);
  end loop;
  perform rowbell.notify(:CHANNEL_FANNED, array_to_string(seqs, ' '));
  done := rowbell.fan_out_few(batch, true);
  events := done.fanned;
  jobs := done.jobs;
end $$;
