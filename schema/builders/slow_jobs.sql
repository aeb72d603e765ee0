-- Finds the job that uses up the timeout of an untracked builder, whose one statement cannot tell. The overrun is
-- noted, and the builder's claimed jobs are then built one by one.

-- INTERNAL for dispatcher.
-- Returns when overrun_counts has last noted this work, if that was lately.
create or replace function rowbell.overrun_last(work text) returns timestamptz
language plpgsql stable security definer set search_path = pg_catalog, pg_temp set jit = off as $$
begin
  return (select max(o.noted_at) from rowbell.overruns o
           where o.work = overrun_last.work and o.noted_at > now() - interval '10 minutes');
end $$;

-- Notes that a builder has used up a timeout. A tracker finds its slow roots itself.
create or replace function rowbell.builder_note_overrun(builder int) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.overrun_counts('builder ' || builder)
    where not exists (select from rowbell.trackers t where t.subscription_id = builder);
end $$;

-- Builds one claimed job of untracked types, and poisons it if it uses up the timeout. Unless a person has requeued it,
-- it is not even tried if its root has been too slow since its change: a busy root would stop the builder for good.
create or replace function rowbell.build_suspect(plans rowbell.object_plan[], job bigint)
returns table (seq bigint, state text, problem text)
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  builder constant int := ((plans[1]).declared).subscription_id;
  changes rowbell.object_change[];
  work    text;
begin
  begin
    changes := array(
      select rowbell.object_change_of(c.plan, job, c.key, c.op, c.scope, c.of_child,
                                      problem => rowbell.object_slow_problem(plans[c.plan], c.key, ''))
        from unnest(rowbell.object_changes(plans, array[job], false, array(
               select case when p.problem is null then rowbell.object_lookups(p, array[job], false) end
                 from unnest(plans) p))) c
       where c.is_wanted and c.key is not null);
  exception when others or query_canceled then   -- build_batch reports any other error
    if sqlstate = '57014' and not rowbell.timeout_is_used(1) then
      raise;
    end if;
  end;
  work := (select format('roots %s/%s', builder, hashtextextended(string_agg(distinct c.key, ' '), 0))
             from unnest(changes) c having count(*) > 0);
  if not rowbell.timeout_is_used(1) and not exists (
       select from rowbell.jobs j where j.subscription_id = builder and j.event_seq = job and j.uncounted < j.attempts
          and rowbell.overrun_last(work) > (select e.occurred_at from rowbell.events e where e.seq = job)) then
    select * into seq, state, problem from rowbell.build_objects(builder, array[job]);
    if state is distinct from '57014' then
      return query select seq, state, problem where seq is not null;
      return;
    end if;
    perform rowbell.overrun_counts(work) where work is not null;
  end if;
  return query select * from rowbell.objects_store(plans, array[job], coalesce(nullif(changes, '{}'), array[
    rowbell.object_change_of(1, job, problem => 'the search for its roots took too long: index the links of its joins, '
                                                'and requeue the job')]), pg_current_snapshot(), false);
end $$;

-- INTERNAL for dispatcher.
-- The same as build_objects, but one by one if the builder has lately used up a timeout.
create or replace function rowbell.build_claimed(builder int, seqs bigint[])
returns table (seq bigint, state text, problem text)
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  plans constant rowbell.object_plan[] :=
    case when rowbell.overrun_last('builder ' || builder) is not null then rowbell.object_plans(builder) end;
  job   bigint;
begin
  if plans[1] is null then
    return query select b.seq, replace(b.state, '57014', 'later'), b.problem
                   from rowbell.build_objects(builder, seqs) b;
    perform rowbell.builder_note_overrun(builder) where rowbell.timeout_is_used(1);
    return;
  end if;
  foreach job in array array(select unnest(seqs) order by 1) loop
    select * into seq, state, problem from rowbell.build_suspect(plans, job);
    return query select seq, state, problem where seq is not null;
    exit when state <> '55000' or rowbell.index_turn_is_over();
  end loop;
  return query select later, 'later', null from unnest(seqs) as later where later > job;
end $$;
