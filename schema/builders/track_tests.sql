-- Tracked types in the tests of an application (housekeeping/application_tests.sql).

-- Reads all roots of a tracker at once, for an application's tests. Without `sends`, that is a new baseline.
create or replace function rowbell.track_test_walk(plan rowbell.object_plan, cause bigint, sends boolean) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  walk rowbell.trackers;
begin
  walk.walk_seq := cause;
  walk.begun_at := case when sends then now() end;
  foreach walk.walk_phase in array '{copies,rows}'::text[] loop
    loop
      walk.walk_key := rowbell.track_walk(plan, walk, 2000, fans_out => false) ->> 'last_key';
      exit when walk.walk_key is null;
    end loop;
  end loop;
end $$;

-- Does some jobs of a tracker in the transaction of an application's test. It takes no lock that other tests need, and
-- waits neither for `settle` nor for the first walk. Returns the rows of build_batch.
create or replace function rowbell.track_test_batch(plan rowbell.object_plan, seqs bigint[])
returns table (seq bigint, state text, problem text)
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  jobs    record;
  objects rowbell.object_change[];
begin
  jobs := rowbell.track_follow(plan, seqs, locks => false);
  while jobs.roots <> '{}' loop
    objects := rowbell.track_roots(plan, jobs.roots, sends => true, fans_out => false, keeps_rest => false);
    jobs.roots := jobs.roots[cardinality(objects) + 1:];
    return query select null::bigint, '55000', format('type %s: %s', plan.name, o.problem)
                   from unnest(objects) o where o.problem is not null;
  end loop;
  perform rowbell.track_test_walk(plan, jobs.walk_seq, sends => true) where jobs.walk_seq is not null;
  return query select unnest(jobs.postponed), 'later', null;
exception when others then
  if rowbell.error_spares_no_table(sqlstate) then
    raise;
  end if;
  return query select unnest(seqs), '55000',
                      format('type %s: %s', plan.name, rowbell.index_problem(sqlstate, sqlerrm, plan.root));
end $$;

-- Takes a new baseline for each tracker, and leaves the settings of the test's transaction as they were.
create or replace function rowbell.track_test_baselines() returns void
language plpgsql set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  settings constant jsonb :=
    (select jsonb_object_agg(s.name, current_setting(s.name)) from pg_settings s where s.context = 'user');
  plan     rowbell.object_plan;
begin
  foreach plan in array array(select unnest(rowbell.object_plans(o.subscription_id)) from rowbell.object_types o
                               where o.source ? 'track' group by o.subscription_id) loop
    perform rowbell.track_open(plan, '{}', locks => false);
    perform rowbell.track_test_walk(plan, 0, sends => false);
  end loop;
  perform set_config(s.key, s.value, true) from jsonb_each_text(settings) s where s.value <> current_setting(s.key);
end $$;

-- Ends the work of the trackers that no other test has locked, and lets them begin. A baseline must follow.
create or replace function rowbell.trackers_clear() returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  tracker rowbell.trackers;
begin
  for tracker in select * from rowbell.trackers t
                  where t.begun_at is null or num_nonnulls(t.due_at, t.walk_phase, t.problem) > 0
                    for no key update skip locked loop
    delete from rowbell.due_roots d where d.subscription_id = tracker.subscription_id;
    update rowbell.trackers t set due_at = null, problem = null where t.subscription_id = tracker.subscription_id;
    tracker.walk_phase := 'rows';
    tracker.next_walk_seq := null;
    perform rowbell.track_walk_save(tracker, last_key => null, passed => 0, settle => '0');
  end loop;
end $$;
