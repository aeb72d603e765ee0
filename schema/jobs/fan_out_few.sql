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

-- INTERNAL for relay.
-- Folds and fans out a batch that the caller has locked; the arguments are those of rowbell.net_fold. Its next query
-- sees what the fold has written, so no second pass is needed. It stops at the first event that it must leave to a
-- general pass.
--   uncovered       how many events the fold has left
--   events, jobs    how many of them were fanned out, and their ready jobs
--   oldest, newest  when they were captured
--
-- It notifies the dispatchers, so the caller sets synchronous_commit first. If that commit waits for the disk, it
-- holds NOTIFY's lock meanwhile, and a writer that wakes a relay waits for it.
create or replace function rowbell.pass_few(
  flagged tid[], seqs bigint[],
  out uncovered int, out events int, out jobs int, out oldest timestamptz, out newest timestamptz)
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  -- Above these, the general pass is cheaper.
  small_bytes   constant int := 65536;   -- it need not read an event's data
  most_targets  constant int := 8;       -- of one event
  verdicts_left int := case when cardinality(seqs) <= 20 then 6 else 0 end;
  next          record;
  event         rowbell.events;
  target        rowbell.subscriptions;
  verdict       jsonb;
  takers        int[];
  fanned        tid[];
  fanouts       text[];     -- for each of these
  ids           int[];      -- these three have an element for each ready job
  kinds         text[];
  job_seqs      bigint[];
  ignored       text;
begin
  if seqs is null then
    return;
  end if;
  ignored := rowbell.net_fold(flagged, seqs);
  uncovered := 0;
  events := 0;
  <<batch>>
  for next in
      -- One query, so that a subscription and its routes are of the same snapshot.
      select e as event, e.ctid as row_id,
             array(select (select s from rowbell.subscriptions s where s.id = r.subscription_id)
                     from rowbell.routes_matching(e.type_id, e.scope) r
                    order by r.subscription_id limit most_targets + 1) as targets
        from rowbell.events e
       where e.seq = any (seqs) and coalesce(e.fanned_out_at, e.poisoned_at, e.retry_at) is null order by e.seq loop
    event := next.event;
    uncovered := uncovered + 1;
    oldest := least(oldest, event.occurred_at);
    newest := greatest(newest, event.occurred_at);
    continue when uncovered > events + 1 or cardinality(next.targets) > most_targets
               or pg_column_size(event.data) > small_bytes;
    if event.key is null then
      continue when event.op is not null;   -- it may be a DDL event, which subscriptions can skip
      perform from rowbell.schedule_runs r where r.event_seq = event.seq;
      continue when found;                  -- it may replace earlier runs
    end if;

    takers := array[]::int[];
    foreach target in array next.targets loop
      continue batch when target.takes_turns is not false;
      if target."coalesce" and cardinality(seqs) > 1 then
        perform from rowbell.events l where l.seq = any (seqs) and l.seq > event.seq and l.subject = event.subject;
        continue batch when found;
      end if;
      if target.condition is not null then
        continue batch when verdicts_left = 0 or target.condition_aside;
        verdicts_left := verdicts_left - 1;
        verdict := rowbell.plain_verdict(target, event);
        continue when verdict in ('false', 'null');
        continue batch when verdict is distinct from 'true';
      end if;
      takers := array_append(takers, target.id);
    end loop;

    events := events + 1;
    fanned := array_append(fanned, next.row_id);
    fanouts := array_append(fanouts, takers::text);
    foreach target in array next.targets loop
      continue when target.id <> all (takers);
      if target.state = 'active' then
        ids := array_append(ids, target.id);
        kinds := array_append(kinds, target.kind);
        job_seqs := array_append(job_seqs, event.seq);
      else
        insert into rowbell.jobs_waiting (subscription_id, event_seq, state, subject)
          values (target.id, event.seq, 'held',
                  case when target.ordered
                       then rowbell.order_key(event.subject, event.scope, target.order_by_scope) end);
      end if;
    end loop;
  end loop;

  update rowbell.events e
     set fanned_out_at = now(), fanout = fanouts[array_position(fanned, e.ctid)]::int[], fanout_via = null
   where e.ctid = any (fanned) and (e.fanned_out_at is null) is true;
  get diagnostics jobs = row_count;
  if jobs < events then   -- only the transaction that marks an event gives it jobs (G3)
    raise exception 'another transaction has fanned out an event of this pass' using errcode = 'serialization_failure';
  end if;
  jobs := coalesce(cardinality(ids), 0);
  if jobs > 0 then
    insert into rowbell.jobs (subscription_id, event_seq) select unnest(ids), unnest(job_seqs);
  end if;
  ignored := rowbell.notify(:CHANNEL_FANNED, array_to_string(seqs, ' '));
  ignored := rowbell.jobs_wake(ids, kinds, job_seqs);
end $$;
