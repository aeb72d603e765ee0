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
       and not (target).takes_turns;

-- Sends the hints for some new jobs, one for each kind, as relay/sql/enqueue.sql does. The arrays have an element for
-- each job, in the order of the seqs.
create or replace function rowbell.jobs_wake(ids int[], kinds text[], seqs bigint[]) returns void
language plpgsql strict as $$
declare
  woken   int[];
  lanes   text[];   -- each is a kind and a shard
  hinted  text[];   -- the kinds
  hints   text[];   -- for each of them
  lane    text;
  ignored text;
begin
  if cardinality(ids) = 1 then
    ignored := rowbell.jobs_hint(concat(kinds[1], ' ', ids[1] % :SHARD_COUNT, ' ', seqs[1], ' /', ids[1]));
    return;
  end if;
  for nth in 1 .. cardinality(ids) loop
    continue when ids[nth] = any (woken);
    woken := array_append(woken, ids[nth]);
    lane := concat(kinds[nth], ' ', ids[nth] % :SHARD_COUNT);
    continue when lane = any (lanes);
    lanes := array_append(lanes, lane);
    hinted := case when kinds[nth] = any (hinted) then hinted else array_append(hinted, kinds[nth]) end;
    hints[array_position(hinted, kinds[nth])] :=
      concat_ws(' ', hints[array_position(hinted, kinds[nth])], lane, seqs[nth]);
  end loop;
  for nth in 1 .. cardinality(hinted) loop
    ignored := rowbell.jobs_hint(concat(
      hints[nth], case when cardinality(woken) <= 500 then ' /' || array_to_string(woken, ',') end));
  end loop;
end $$;
