-- Keeps culprits (culprits.sql) out of the statements in which a dispatcher serves all subscriptions. The functions run
-- with the caller's rights, and rely on its planner settings.

-- INTERNAL for dispatcher.
-- Screens the jobs that a claim is about to take; the arguments are those of job_screen_claims.sql. Returns a row for
-- each culprit. `state` is its SQLSTATE. A row without one says that the jobs from event_seq on were not screened.
--
-- After 50 ms, each subscription stops at its next culprit, so that a tenant with many of them delays no other. After
-- a second, all stop. The claim learns how far it may go from rowbell.screened_up_to.
create or replace function rowbell.jobs_screen_claims(
  subscription_ids int[], slots int[], lowest bigint[], highest bigint[], readers int[])
returns table (subscription_id int, event_seq bigint, state text, new_state text)
language plpgsql set search_path = pg_catalog, pg_temp set enable_sort = off as $$
declare
  began   constant timestamptz := clock_timestamp();
  claim   record;
  job     rowbell.jobs;
  verdict record;
  tops    jsonb := '{}'::jsonb;
  top     bigint;
begin
  for claim in
      select w.id, w.room, s.ordered, w.first, w.last
        from unnest(subscription_ids, slots, lowest, highest) as w (id, room, first, last)
       cross join lateral (select k.ordered from rowbell.subscriptions k
                            where k.id = w.id and k.state = 'active' limit 1) s loop
    if claim.ordered then   -- the range of job_claim_ordered.sql
      top := coalesce((select rowbell.order_start(h) from rowbell.subscription_state h
                        where h.subscription_id = claim.id), 0);
      claim.first := case when claim.first > 0 then greatest(claim.first, top) else 0 end;
      claim.last := least(claim.last, (select p.event_seq - 1 from rowbell.first_pending(top) p));
    end if;
    top := 0;
    for job in
        select * from rowbell.jobs j
         where j.subscription_id = claim.id and j.event_seq between claim.first and claim.last
           and (j.lease_until is null or j.lease_until < now())
         order by j.event_seq loop
      if claim.room = 0 or clock_timestamp() > began + interval '1 second' and (top > 0 or tops <> '{}') then
        return query select claim.id, job.event_seq, null, null;
        exit;
      end if;
      verdict := rowbell.job_screen(job, 'running', claim.id = any (readers));
      if verdict.state is null then
        claim.room := claim.room - 1;
      else
        return query select claim.id, job.event_seq, verdict.state, verdict.new_state;
        exit when verdict.new_state is null;   -- it is still there, so its subscription waits
        if clock_timestamp() > began + interval '50 milliseconds' then
          claim.room := 0;
        end if;
      end if;
      top := job.event_seq;
    end loop;
    if found then
      tops := tops || jsonb_build_object(claim.id, top);
    end if;
  end loop;
  perform set_config('rowbell.screened', tops::text, true);
end $$;

-- INTERNAL for dispatcher.
-- Returns the highest seq that a claim of this transaction may take, or NULL if it does not screen. It reads a
-- setting, because the claim is sent together with the screening, before the dispatcher has that result.
create or replace function rowbell.screened_up_to(subscription int) returns bigint
language sql stable
return case when current_setting('rowbell.screened', true) <> ''
            then coalesce((current_setting('rowbell.screened', true)::jsonb ->> subscription::text)::bigint, 0) end;

-- INTERNAL for dispatcher.
-- Like jobs_make_ready, for retries that are due. A job that cannot become ready is found by halving, and poisoned.
-- suspected: this one job has failed before, and a made-up job has not.
create or replace function rowbell.jobs_promote(locked tid[], suspected boolean default false)
returns table (subscription_id int, event_seq bigint)
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  half constant int := cardinality(locked) / 2;
  job  rowbell.jobs;
  ids  int[];
  seqs bigint[];
begin
  select array_agg(m.subscription_id), array_agg(m.event_seq) into ids, seqs from rowbell.jobs_make_ready(locked) m;
  perform rowbell.turns_give_all(ids, seqs);
  return query select * from unnest(ids, seqs);
exception when others then
  if rowbell.error_spares_no_row(sqlstate) then
    raise;
  elsif half > 0 then
    return query select * from rowbell.jobs_promote(locked[:half])
                 union all select * from rowbell.jobs_promote(locked[half + 1:]);
    return;
  end if;
  perform rowbell.job_rehearse(rowbell.job_made_up(null), 'ready');
  if not suspected then
    return query select * from rowbell.jobs_promote(locked, true);
    return;
  end if;
  update rowbell.jobs_waiting w
     set state = 'poisoned', run_at = null, last_class = 'rejected', attempts = rowbell.job_next_attempt(w.attempts)
   where w.ctid = locked[1]
  returning w.subscription_id, w.event_seq, w.attempts into strict job.subscription_id, job.event_seq, job.attempts;
  perform rowbell.culprit_report(job, true, sqlstate, sqlerrm);
end $$;
