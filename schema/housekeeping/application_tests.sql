-- For the tests of an application (docs/application-tests.md).

-- PUBLIC
-- Returns the events that the application has caused, oldest first, including the events of this transaction. `data` is
-- what a webhook gets by default, without row values.
create or replace function rowbell.recorded_events()
returns table (type text, scope text, key text, op text, data jsonb, subject text, id uuid)
language sql stable security definer set search_path = pg_catalog, pg_temp
begin atomic
  select t.type, e.scope, e.key, e.op, rowbell.condition_data(e), e.subject, rowbell.event_id(e.occurred_at, e.seq)
    from rowbell.events e join rowbell.event_types t on t.id = e.type_id
   where not starts_with(t.type, 'rowbell.') and rowbell.event_kind(e) in ('row', 'collection', 'domain')
   order by e.seq;
end;

-- PUBLIC
-- Deletes the events with their jobs and attempts, and the timers except schedules. Returns the number of events.
-- It refuses unless the name of the database has the word test, or `database` is that name. It uses DELETE, because
-- TRUNCATE would make parallel tests wait for each other's transactions.
create or replace function rowbell.clear_events(database text default null) returns bigint
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  walks   bigint[];
  cleared bigint;
begin
  if database <> current_database() then
    raise exception 'rowbell.clear_events: this database is %, not %',
      quote_literal(current_database()), quote_literal(database)
      using errcode = 'object_not_in_prerequisite_state';
  elsif database is null and current_database() !~* '(^|[^[:alpha:]])test(s|ing|db)?([^[:alpha:]]|$)' then
    raise exception 'rowbell.clear_events: % is not named like a test database, and undelivered events would be lost',
      quote_literal(current_database())
      using errcode = 'object_not_in_prerequisite_state',
            hint = 'If it is one, pass its name: rowbell.clear_events(''NAME'').';
  end if;
  -- Timers are deleted before events, because this DELETE waits for a relay that is firing them.
  delete from rowbell.timers t where t.cron is null;
  -- A walk that is queued stays, or its index would never be built.
  walks := array(select e.seq from rowbell.events e join rowbell.event_types t on t.id = e.type_id
                  where t.type = 'rowbell.index.rebuild');
  -- Events are deleted before jobs, because this DELETE waits for a running relay, whose jobs are then visible.
  delete from rowbell.events e where e.seq <> all (walks);
  get diagnostics cleared = row_count;
  delete from rowbell.event_values;
  delete from rowbell.join_steps;
  delete from rowbell.rewrites;
  delete from rowbell.schedule_runs;
  delete from rowbell.events_set_aside;
  delete from rowbell.jobs j where j.event_seq <> all (walks);
  delete from rowbell.jobs_waiting w where w.event_seq <> all (walks);
  delete from rowbell.attempts_stored;
  delete from rowbell.answers;
  delete from rowbell.alerts_pending;
  delete from rowbell.outages;
  update rowbell.subscription_state s
     set not_before = null, failing_since = null, last_failure_at = null, last_error = null
   where num_nonnulls(s.not_before, s.failing_since, s.last_failure_at) > 0;
  return cleared;
end $$;
