-- Stands in for relays and dispatchers, which cannot see the open transaction of a story. It calls their functions.
create schema harness;

-- Fans out the new events. Returns each condition that was true, with the value that it has tested.
create function harness.fan_out() returns table (condition text, value text) language sql as $$
  with verdicts as materialized (
    select e.seq, s, s.condition is null or rowbell.condition_on_values(s.id, e.seq) = 'true' as wanted
      from rowbell.events e
      join rowbell.routes r on r.type_id = e.type_id and (r.scope is null or e.scope in (r.scope, '*'))
      join rowbell.subscriptions s on s.id = r.subscription_id
     where e.fanned_out_at is null and s.kind <> 'sse'),
  queued as (
    insert into rowbell.jobs (subscription_id, event_seq) select (v.s).id, v.seq from verdicts v where v.wanted),
  marked as (
    update rowbell.events e
       set fanned_out_at = now(), fanout = array(select (v.s).id from verdicts v where v.seq = e.seq and v.wanted)
     where e.fanned_out_at is null)
  select (v.s).condition::text,
         (select coalesce(i.data #>> '{new,secret}', i.data #>> '{object,secret}')
            from rowbell.condition_inputs(array[v.s], array[(v.s).id], array[v.seq]) i)
    from verdicts v where v.wanted and (v.s).condition is not null
$$;

-- Ends the jobs of webhooks and brokers. Returns what would be sent, and where. Nothing leaves the database.
create function harness.send() returns table (owner name, url text, data text, denied text, headers text)
language sql as $$
  delete from rowbell.jobs j using rowbell.subscriptions s
   where s.id = j.subscription_id and s.kind in ('webhook', 'broker') and s.state = 'active'
  returning s.owner, s.settings ->> 'url',
            (select v.data from rowbell.values_of_jobs(s.id, array[j.event_seq], '{1}') v),
            (select v.denied from rowbell.values_of_jobs(s.id, array[j.event_seq], '{1}') v),
            concat(s.settings -> 'headers', case s.kind when 'broker' then s.secrets end)
$$;

-- A webhook's receiver refuses each request, and quotes it.
create function harness.refuse() returns void language sql as $$
  insert into rowbell.attempts_stored (subscription_id, event_seq, attempt, started_at, class, status)
    select s.id, j.event_seq, 1, clock_timestamp(), 'http_4xx', 422
      from rowbell.jobs j join rowbell.subscriptions s on s.id = j.subscription_id and s.kind = 'webhook';
  select count(rowbell.answers_keep_all(array[s.id], array[j.event_seq], '{1}', array[v.data]))
    from rowbell.jobs j join rowbell.subscriptions s on s.id = j.subscription_id and s.kind = 'webhook'
   cross join rowbell.values_of_jobs(s.id, array[j.event_seq], '{1}') v;
$$;

-- Does the jobs of the indexes, and keeps their errors where operators read them.
create function harness.index() returns void language plpgsql as $$
declare
  job     record;
  problem text;
begin
  for job in
      delete from rowbell.jobs j using rowbell.subscriptions s, rowbell.events e
       where s.id = j.subscription_id and e.seq = j.event_seq
         and s.settings ->> 'target' = 'postgres' and s.state = 'active'
      returning s.id, e.seq, e.key, e.subject loop
    begin
      if job.key is not null then
        select w.problem into problem from rowbell.index_write(job.id, array[job.seq]) w;
      else
        for step in 1 .. 4 loop
          exit when (rowbell.index_walk_step(job.id, job.seq, job.subject, 100)).phase = 'done';
        end loop;
      end if;
    exception when others then
      problem := sqlerrm;
    end;
    update rowbell.subscription_state set last_error = problem where subscription_id = job.id and problem is not null;
  end loop;
end $$;

-- Builds the objects of the new changes, and keeps the errors where operators read them.
create function harness.objects() returns void language plpgsql as $$
declare
  job     record;
  problem text;
begin
  perform harness.fan_out();
  for job in
      delete from rowbell.jobs j using rowbell.subscriptions s
       where s.id = j.subscription_id and s.kind in ('builder', 'tracker') and s.state = 'active'
      returning s.id, j.event_seq loop
    select b.problem into problem from rowbell.build_objects(job.id, array[job.event_seq]) b;
    update rowbell.subscription_state set last_error = problem where subscription_id = job.id and problem is not null;
  end loop;
end $$;

-- Takes the first walk of each tracker.
create function harness.baselines() returns void language plpgsql as $$
begin
  perform rowbell.tracker_advance(t.subscription_id) from rowbell.trackers t, generate_series(1, 4);
  perform set_config('rowbell.index_turn', '', true);
  assert (select bool_and(t.begun_at is not null) from rowbell.trackers t);
end $$;

-- Takes a subscription's backfill as far as its first rows.
create function harness.backfill(subscription text) returns void language plpgsql as $$
begin
  for step in 1 .. 3 loop
    update rowbell.backfills b set due_at = now() - interval '1 day' from rowbell.subscriptions s
     where s.id = b.subscription_id and s.name = subscription;
    exit when not found;
    perform rowbell.backfill_step();
  end loop;
end $$;

grant usage on schema harness to rowbell_dispatcher;
