-- What relay/sql/pass_simple.sql calls (docs/internals/decisions/0002-jobs.md). It does what relay/sql/fan_out.sql
-- would do, or leaves the event to it. Its queries rely on the planner settings of our processes' sessions.

-- INTERNAL for relay.
-- Returns the lowest floor of the transactions that have ended. It is STABLE, so it has the snapshot of its caller.
create or replace function rowbell.window_floor(floors json) returns bigint
language plpgsql stable as $$
begin
  return (select min(w.floor::bigint) from json_each_text(floors) as w(xid, floor)
           where pg_visible_in_snapshot(w.xid::xid8, (select pg_current_snapshot())));
end $$;

-- INTERNAL for relay.
-- Returns whether an event satisfies a subscription's condition, or NULL if only relay/sql/fan_out.sql can tell.
create or replace function rowbell.condition_holds(subscription int, event_seq bigint) returns boolean
language plpgsql stable security definer set search_path = pg_catalog, pg_temp as $$
declare
  pair record;
  seen jsonb;
begin
  select s as target, e as event, v as stored, (select t.type from rowbell.event_types t where t.id = e.type_id),
         (select o.is_open from rowbell.values_open(s.owner, s.steered_by, v.published_id, rowbell.values_origin(v)) o)
    into pair
    from rowbell.subscriptions s, rowbell.events e
    left join rowbell.event_values v on v.event_seq = condition_holds.event_seq and v.subscription_id = 0
   where s.id = subscription and e.seq = condition_holds.event_seq and pg_column_size(e.data) > 65536 is not true;
  seen := case when rowbell.condition_may_read_values((pair.target).condition)
               then rowbell.plain_data(pair.target, pair.event, pair.type, pair.stored,
                                       array_remove((pair.target).condition_columns, null), pair.is_open)
               else coalesce((pair.event).data, rowbell.event_address(pair.type, (pair.event).key, (pair.event).op))
          end;
  return case rowbell.condition_alone(case when not seen ? 'omitted' then seen end, (pair.target).condition)
    when 'true' then true when 'false' then false when 'null' then false end;
end $$;

-- INTERNAL for relay.
-- Gives an event held jobs for subscriptions that are not active.
create or replace function rowbell.jobs_born_held(ids int[], seq bigint, subject text, scope text) returns void
language plpgsql as $$
begin
  insert into rowbell.jobs_waiting (subscription_id, event_seq, state, subject)
    select s.id, seq, 'held',
           case when s.ordered then rowbell.order_key(subject, jobs_born_held.scope, s.order_by_scope) end
      from rowbell.subscriptions s where s.id = any (ids);
end $$;

-- True if a subscription gets a ready job for each event that is routed to it, as in relay/sql/match.sql.
create or replace function rowbell.subscription_is_simple(target rowbell.subscriptions) returns boolean
language sql immutable
return (target).state = 'active' and not (target)."coalesce" and (target).condition is null
       and not (target).takes_turns and (target).left_at is null;

-- INTERNAL for relay.
-- Tells of new jobs for these subscriptions, none below the seq `lowest`. Each lane gets a hint with its shards, and
-- then the subscriptions if they fit into a payload: "webhook 3 900 webhook 4 900 /67,68,131". Returns whether one of
-- them reads the application's rows (relay/pass_clock.h).
create or replace function rowbell.jobs_wake(subscriptions int[], lowest bigint) returns boolean
language plpgsql strict as $$
declare
  one     constant int := subscriptions[1];
  lane    text;
  ids     int[];
  lanes   text[];   -- for each of them
  nth     int;
  shards  text[];   -- of one lane
  named   int[];
  ignored text;
begin
  if one is null then
    return false;
  elsif one = all (subscriptions) then
    select rowbell.kind_lane(s.kind) into lane from rowbell.subscriptions s where s.id = one;
    ignored := rowbell.jobs_hint(concat(lane, ' ', one % :SHARD_COUNT, ' ', lowest, ' /', one));
    return lane = 'index';
  end if;
  select array_agg(s.id), array_agg(rowbell.kind_lane(s.kind)) into ids, lanes
    from rowbell.subscriptions s where s.id = any (subscriptions);
  for head in 1 .. coalesce(cardinality(ids), 0) loop
    continue when array_position(lanes, lanes[head]) < head;
    shards := null;
    named := null;
    foreach nth in array array_positions(lanes, lanes[head]) loop
      shards[ids[nth] % :SHARD_COUNT] := concat(lanes[head], ' ', ids[nth] % :SHARD_COUNT, ' ', lowest);
      named := array_append(named, ids[nth]);
    end loop;
    ignored := rowbell.jobs_hint(concat(
      array_to_string(shards, ' '), case when cardinality(named) <= 500 then ' /' || array_to_string(named, ',') end));
  end loop;
  return 'index' = any (lanes);
end $$;
