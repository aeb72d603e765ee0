-- The steps of a tracker's batch.

-- Begins a batch as track_open does, and searches the roots of joined rows. It returns each root once.
create or replace function rowbell.track_follow(
  plan rowbell.object_plan, seqs bigint[], locks boolean,
  out roots rowbell.due_roots[], out walk_seq bigint, out postponed bigint[])
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  opened   constant record := rowbell.track_open(plan, seqs, locks);
  searched record;
begin
  roots := opened.roots;
  walk_seq := opened.walk_seq;
  postponed := opened.postponed;
  if plan.problem is not null then   -- its tables may also miss changes meanwhile
    walk_seq := 0;
  elsif opened.searches is not null then
    searched := rowbell.track_search(plan, opened.searches);
    roots := roots || searched.roots;
    walk_seq := least(walk_seq, searched.walk_seq);
  end if;
  roots := case when cardinality(roots) = 1 then roots when cardinality(roots) > 1 then array(
    select rowbell.due_root(r.key, min(r.first_seq), max(r.last_seq),
                            case when count(r.tenant) = count(*) then max(r.tenant) end, max(r.root_seq))
      from unnest(roots) r group by r.key order by min(r.first_seq)) end;
end $$;

-- Reads and stores the first of these roots, and returns their objects. With `keeps_rest`, the others stay due.
create or replace function rowbell.track_roots(
  plan rowbell.object_plan, roots rowbell.due_roots[], sends boolean, fans_out boolean, keeps_rest boolean)
returns rowbell.object_change[]
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  objects constant rowbell.object_change[] :=
    rowbell.builder_confirmed(array[plan], rowbell.track_read(plan, array(select r.key from unnest(roots) r)));
begin
  if objects <> '{}' then
    perform rowbell.track_store(plan, case when keeps_rest then roots else roots[:cardinality(objects)] end, objects,
                                sends, fans_out);
  end if;
  return objects;
end $$;

-- Reads the next page of a tracker's walk, of at most `most` roots. Returns the argument `page` of track_close.
create or replace function rowbell.track_walk(
  plan rowbell.object_plan, tracker rowbell.trackers, most int, fans_out boolean)
returns jsonb
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  keys   constant text[] := case tracker.walk_phase
    when 'rows' then rowbell.documents_next_keys(plan.reading, plan.root, tracker.walk_key, most) end;
  page   constant record := rowbell.track_page(plan, tracker, keys, most);
  passed constant int :=
    cardinality(rowbell.track_roots(plan, page.roots, tracker.begun_at is not null, fans_out, keeps_rest => false));
begin
  return jsonb_build_object('passed', passed, 'last_key', case
    when passed < cardinality(page.roots) then (page.roots[passed]).key else page.last_key end);
end $$;

-- Does some jobs of a tracker, its next due roots and a page of its walk. Returns the jobs that must come again.
--   fans_out    the jobs are pulled (builder_jobs.sql)
--   page_roots  is small for a dispatcher, because its other builders wait for each page
create or replace function rowbell.track_batch(
  plan rowbell.object_plan, seqs bigint[], fans_out boolean, page_roots int default 50)
returns bigint[]
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  few     constant int := 20;
  most    constant int := 200;
  jobs    constant record := rowbell.track_follow(plan, seqs, locks => true);
  tracker rowbell.trackers :=
    (select t from rowbell.trackers t where t.subscription_id = (plan.declared).subscription_id);
  seen    constant pg_snapshot := pg_current_snapshot();
  roots   rowbell.due_roots[] :=
    case when cardinality(seqs) > few then rowbell.track_unseen(plan, jobs.roots, seqs) else jobs.roots end;
  -- A few roots for which nothing else waits are read without being stored as due.
  is_alone constant boolean :=
    num_nonnulls(tracker.due_at, tracker.walk_phase, tracker.problem, jobs.walk_seq) = 0
    and coalesce(cardinality(roots), 0) <= few and rowbell.track_settle((plan.declared).source) = '0';
  is_behind boolean := false;
  passed  int;
  page    jsonb;
  failure text;
begin
  if not is_alone then
    is_behind := exists (select from rowbell.jobs j where j.subscription_id = tracker.subscription_id
                            and j.event_seq > seqs[cardinality(seqs)] order by j.event_seq offset most);
    if roots is not null and (plan.declared).settings ? 'scope_node' then
      roots := rowbell.track_guess_tenants(plan, roots);
    end if;
    roots := rowbell.track_choose(plan, roots, jobs.walk_seq, case when is_behind then few else most end);
    if is_behind then   -- finding the roots goes first, or no tenant could overtake an import: each has one read
      roots := roots[:(select count(distinct r.tenant) from unnest(roots) r)];
    end if;
    select * into tracker from rowbell.trackers t where t.subscription_id = (plan.declared).subscription_id;
  elsif roots is null then
    return jobs.postponed;
  end if;
  begin
    if rowbell.timeout_is_used(0.5) then
      perform rowbell.track_choose(plan, roots, null, 1) where is_alone;
      failure := tracker.problem;
    elsif roots <> '{}' or coalesce(tracker.problem, plan.problem) is not null then
      passed := cardinality(
        rowbell.track_roots(plan, roots, tracker.begun_at is not null, fans_out, keeps_rest => true));
      if is_behind or cardinality(seqs) > few then   -- only roots that are likely to have more jobs are worth a note
        perform rowbell.track_seen_note(plan, array_agg(r.key), seqs[cardinality(seqs)], seen)
           from unnest(roots[:passed]) r where is_behind or r.last_seq - r.first_seq not between 0 and few
         having count(*) > 0;
      end if;
      if passed = cardinality(roots) and is_alone then
        return jobs.postponed;
      end if;
    end if;
    if tracker.walk_due_at <= statement_timestamp() and not rowbell.timeout_is_used(0.5) then
      page := rowbell.track_walk(plan, tracker, page_roots, fans_out);
    end if;
  exception when others then
    if rowbell.error_passes(sqlstate) then
      raise;
    end if;
    failure := rowbell.index_problem(sqlstate, sqlerrm, plan.root);
    perform rowbell.track_choose(plan, roots, null, 1) where is_alone;
  end;
  return jobs.postponed
         || case when rowbell.track_close(plan, seqs, fans_out, page, failure) then array[tracker.tick_seq] end;
end $$;

-- Does a step of a tracker's own work in the caller's session, as a dispatcher would. It lets a command take the first
-- walk where no dispatcher runs. Returns false if a table or the tracker was busy. Commit after each call.
create or replace function rowbell.tracker_advance(tracker int) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp set jit = off set plan_cache_mode = force_generic_plan as $$
begin
  perform set_config('rowbell.index_turn', '500 ms', true);
  perform rowbell.track_batch(p, '{}', fans_out => false, page_roots => 2000)
     from unnest(rowbell.object_plans(tracker)) p;
  return true;
exception when object_in_use or lock_not_available then
  return false;
end $$;
