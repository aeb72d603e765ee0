-- For the tests of an application (docs/setup/application-tests.md).

-- PUBLIC for operator.
-- Returns the events that the application has caused, oldest first, including the events of this transaction. `data` is
-- what a webhook gets by default, without row values. For a table with net, these are the net changes so far.
create or replace function rowbell.recorded_events()
returns table (type text, scope text, key text, op text, data jsonb, subject text, id uuid)
language sql stable security definer set search_path = pg_catalog, pg_temp
begin atomic
  select t.type, e.scope, e.key, e.op, rowbell.condition_data(e), e.subject, rowbell.event_id(e.occurred_at, e.seq)
    from rowbell.events stored cross join rowbell.net_preview(stored) e
    join rowbell.event_types t on t.id = e.type_id
   where not starts_with(t.type, 'rowbell.') and rowbell.event_kind(e) in ('row', 'collection', 'domain')
   order by e.seq;
end;

-- Raises an error unless the name of the database has the word test, or `database` is that name.
create or replace function rowbell.test_database_check(called text, database text, danger text) returns void
language plpgsql stable as $$
begin
  if database <> current_database() then
    raise exception '%: this database is %, not %', called, quote_literal(current_database()), quote_literal(database)
      using errcode = 'object_not_in_prerequisite_state';
  elsif database is null and current_database() !~* '(^|[^[:alpha:]])test(s|ing|db)?([^[:alpha:]]|$)' then
    raise exception '%: % is not named like a test database, and %', called, quote_literal(current_database()), danger
      using errcode = 'object_not_in_prerequisite_state',
            hint = format('If it is one, pass its name: %s(''NAME'').', called);
  end if;
end $$;

-- PUBLIC for operator.
-- Deletes the events with their jobs and attempts, and the timers except schedules. Returns the number of events.
-- It refuses unless the name of the database has the word test, or `database` is that name. It uses DELETE, because
-- TRUNCATE would make parallel tests wait for each other's transactions. Tracked types get a new baseline, which is
-- read with the caller's rights.
create or replace function rowbell.clear_events(database text default null) returns bigint
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  done constant record := rowbell.clear_events_as(database);
begin
  if done.tracks then
    perform rowbell.track_test_baselines();
  end if;
  return done.cleared;
end $$;

-- INTERNAL for everybody. It checks its caller's rights itself.
-- Deletes for rowbell.clear_events. `tracks` is true if there is a tracked type.
create or replace function rowbell.clear_events_as(
  database text, out cleared bigint, out tracks boolean, ticket text default rowbell.caller_ticket())
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  walks bigint[];
begin
  perform rowbell.caller_of(ticket, 'rowbell.clear_events');
  perform rowbell.test_database_check('rowbell.clear_events', database, 'undelivered events would be lost');
  -- Timers are deleted before events, because this DELETE waits for a relay that is firing them.
  delete from rowbell.timers t where t.cron is null;
  -- A walk that is queued stays, or its index would never be built.
  walks := array(select e.seq from rowbell.events e join rowbell.event_types t on t.id = e.type_id
                  where t.type = 'rowbell.index.rebuild');
  -- Events are deleted before jobs, because this DELETE waits for a running relay, whose jobs are then visible.
  delete from rowbell.events e where e.seq <> all (walks);
  get diagnostics cleared = row_count;
  delete from rowbell.event_values;
  delete from rowbell.erased_events;
  delete from rowbell.erasures;
  delete from rowbell.steps;
  delete from rowbell.join_steps;
  delete from rowbell.objects_made;
  delete from rowbell.child_notes;
  delete from rowbell.rewrites;
  delete from rowbell.schedule_runs;
  delete from rowbell.events_set_aside;
  delete from rowbell.jobs j where j.event_seq <> all (walks);
  delete from rowbell.jobs_waiting w where w.event_seq <> all (walks);
  delete from rowbell.turns;
  perform rowbell.permits_reset();
  delete from rowbell.attempts_stored;
  delete from rowbell.answers;
  delete from rowbell.alerts_pending;
  delete from rowbell.stranded_changes;
  delete from rowbell.outages;
  update rowbell.subscription_state s
     set not_before = null, failing_since = null, refused_since = null, last_failure_at = null, last_error = null
   where num_nonnulls(s.not_before, s.failing_since, s.refused_since, s.last_failure_at) > 0;
  perform rowbell.trackers_clear();
  tracks := exists (select from rowbell.object_types o where o.source ? 'track');
end $$;

-- Fans out these events, or the first of them, with the statement of a relay, which the build inserts. The settings are
-- those of a relay's session. That statement turns synchronous_commit off, so naming it here restores the caller's.
create or replace function rowbell.fan_out_here(seqs bigint[]) returns void
language plpgsql set synchronous_commit = off set timezone = 'UTC' set datestyle = 'ISO'
set standard_conforming_strings = on set enable_seqscan = off set enable_bitmapscan = off set jit = off as $$
begin
  execute $relay$
\ir ../../relay/sql/retry.sql
  $relay$ using seqs, true, '{}'::text[], '{}'::text[];
end $$;

-- Returns the ready jobs of builders that rowbell.make_jobs may take, and locks them.
create or replace function rowbell.test_builder_jobs(committed boolean) returns table (builder int, seq bigint)
language sql
begin atomic
  select j.subscription_id, j.event_seq from rowbell.jobs j
   where j.subscription_id = any (array(select o.subscription_id from rowbell.built_types() o))
     and (committed
          or (select e.xact from rowbell.events e where e.seq = j.event_seq) = pg_current_xact_id_if_assigned())
     for update skip locked;
end;

-- INTERNAL for everybody. It checks its caller's rights itself.
-- Does one step of rowbell.make_jobs. It ends the jobs `built` of a builder, poisons those among them that have
-- `failed`, and fans out all events. It returns the number of new jobs of workers, and the next jobs of a builder.
create or replace function rowbell.make_jobs_as(
  database text, committed boolean, inout builder int, built bigint[], failed bigint[], kept bigint,
  out made bigint, out seqs bigint[], ticket text default rowbell.caller_ticket())
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  own    constant xid8 := pg_current_xact_id_if_assigned();   -- of the top transaction, also in a savepoint
  worker record;
begin
  perform rowbell.caller_of(ticket, 'rowbell.make_jobs');
  perform rowbell.test_database_check('rowbell.make_jobs', database, 'ordered jobs could overtake earlier events');
  if own is null and committed is not true and exists (select from rowbell.first_pending(0)) then
    raise warning 'rowbell.make_jobs: this transaction has no events, and committed ones are left alone'
      using hint = 'If the test commits its writes, call rowbell.make_jobs(committed => true).';
  end if;
  with ended as (
    delete from rowbell.jobs j
     where j.subscription_id = builder and j.event_seq = any (built)
       and builder in (select o.subscription_id from rowbell.built_types() o)
    returning j.event_seq)
  insert into rowbell.jobs_waiting (subscription_id, event_seq, state, last_class)
    select builder, e.event_seq, 'poisoned', 'rejected' from ended e where e.event_seq = any (failed);
  made := 0;
  -- A schedule is left out, or the result of a test would depend on the time of day.
  perform rowbell.timer_fire(due.timer)
     from (select t as timer from rowbell.timers t
            where t.cron is null and t.due_at <= clock_timestamp() and (committed or t.created_at = now())
            order by t.due_at for update) due;
  loop
    seqs := array(select e.seq from rowbell.events e
                   where e.fanned_out_at is null and e.poisoned_at is null and e.retry_at is null
                     and (committed or e.xact = own)
                   order by e.seq limit 200 for update);
    exit when seqs = '{}';
    perform rowbell.fan_out_here(seqs);
    for worker in
        select s.name, count(*) as jobs, count(*) filter (where w.state = 'poisoned') as poisoned
          from rowbell.events e cross join unnest(e.fanout) as f (id)
          join rowbell.subscriptions s on s.id = f.id and s.kind = 'worker'
          left join rowbell.jobs_waiting w on w.subscription_id = s.id and w.event_seq = e.seq
         where e.seq = any (seqs) group by s.name loop
      made := made + worker.jobs;
      if worker.poisoned > 0 then
        raise warning 'rowbell.make_jobs: the condition of % has no result for % events, whose jobs are poisoned',
          worker.name, worker.poisoned;
      end if;
    end loop;
  end loop;
  select j.builder, (array_agg(j.seq order by j.seq))[:200] into builder, seqs
    from rowbell.test_builder_jobs(committed) j group by j.builder order by j.builder limit 1;
  if builder is not null then
    return;
  end if;
  -- A later change of a child must not yield to the object events so far.
  delete from rowbell.steps s
   where s.xact = own and not exists (
           select from rowbell.jobs_waiting w join rowbell.built_types() o using (subscription_id)
            where w.event_seq = s.seq);
  -- This call counts as a commit, so a bulk write before it casts no doubt on later net changes (rowbell.net_values).
  update rowbell.steps s set watched = false
   where s.xact = own and s.watched and (select e.key is null from rowbell.events e where e.seq = s.seq);
  -- No relay may ever come for the committed events, such as those of fixtures: see rowbell.worker_lock_first.
  perform set_config('rowbell.makes_jobs', coalesce(pg_sequence_last_value('rowbell.events_seq_seq'), 0)::text, true);
  -- That setting also lifts a worker's rate, but under autocommit it ends before the fetch.
  perform rowbell.permits_reset() where committed;
  perform rowbell.lastval_put(kept);
end $$;

-- PUBLIC for operator.
-- Does a relay's work for this transaction: fires the timers that it has set and that are due, and makes the jobs of
-- its events. It also builds their object events, with the caller's rights. Returns the number of new jobs of workers.
-- Other kinds get their jobs too, because an event is fanned out only once; dispatchers see them if the transaction
-- commits. It refuses as clear_events does.
-- committed: also take the events and timers of transactions that have committed.
create or replace function rowbell.make_jobs(
  database text default null, committed boolean default false, kept bigint default rowbell.lastval_kept())
returns bigint
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  step     record := rowbell.make_jobs_as(database, committed, null, null, null, kept);
  made     bigint := step.made;
  settings jsonb;
  job      record;
  failed   bigint[];
begin
  while step.builder is not null loop
    -- Reading a table changes settings such as the time zone, and the application's transaction goes on.
    select jsonb_object_agg(s.name, current_setting(s.name)) into settings from pg_settings s where s.context = 'user';
    failed := null;
    for job in select * from rowbell.build_objects(step.builder, step.seqs) loop
      if job.state = 'later' then
        step.seqs := array_remove(step.seqs, job.seq);
      else
        raise warning 'rowbell.make_jobs: a job is poisoned: %', job.problem;
        failed := failed || job.seq;
      end if;
    end loop;
    perform set_config(s.key, s.value, true) from jsonb_each_text(settings) s where s.value <> current_setting(s.key);
    step := rowbell.make_jobs_as(database, committed, step.builder, step.seqs, failed, kept);
    made := made + step.made;
  end loop;
  return made;
end $$;
