-- A dispatcher takes, builds and ends the jobs of a builder in one transaction, so they need no lease. A job that
-- fails, or is not new, stays in the queue. The lane then claims it, and so records its attempts and its poison.

-- Locks and returns the next jobs of a builder, by the order of jobs/queue_rules.sql. Returns none if some need a
-- claim. Raises 55P03 if another dispatcher has them. `lowest` is as in job_claim_ordered.sql.
--   is_well  a success of the last second is noted, and no failure
--   is_held  further jobs are behind an event that waits for a relay
create or replace function rowbell.builder_take(
  builder int, most int, lowest bigint,
  out seqs bigint[], out needs_claim boolean, out is_well boolean, out is_tracker boolean, out is_held boolean)
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  select case when p.seq is null then t.seqs else t.seqs[:width_bucket(p.seq, t.seqs)] end, t.needs_claim,
         q.is_well, (select true from rowbell.trackers k where k.subscription_id = builder), p.seq is not null
    into seqs, needs_claim, is_well, is_tracker, is_held
    from (select case when h.subscription_id is null then 0 else coalesce(rowbell.order_start(h), 0) end as mark,
                 coalesce(h.failing_since, h.refused_since) is null
                   and h.last_success_at >= now() - interval '1 s' as is_well,
                 coalesce((select true from rowbell.jobs_waiting w
                            where w.subscription_id = builder and w.subject is not null order by w.subject limit 1),
                          (select true from rowbell.events_set_aside a
                            where a.subject is not null order by a.subject limit 1), false) as has_waiting
            from rowbell.subscriptions s left join rowbell.subscription_state h on h.subscription_id = builder
           where s.id = builder and s.state = 'active' offset 0) q
   cross join lateral (
     select array_agg(j.event_seq) as seqs, max(j.event_seq) as last,
            bool_or(j.lease_until is not null or j.attempts | j.uncounted | j.lost > 0
                    or q.has_waiting and rowbell.builder_job_is_behind(builder, j.event_seq)) as needs_claim
       from (select * from rowbell.jobs k where k.subscription_id = builder and k.event_seq >= q.mark * least(lowest, 1)
              order by k.event_seq limit most for update nowait) j) t
    -- As in job_claim_ordered_simple.sql, the search for an event that waits for a relay ends at the last job.
    left join lateral (
      select e.seq from rowbell.events e
       where e.fanned_out_at is null and e.poisoned_at is null and e.retry_at is null
         and e.seq between q.mark and t.last
       order by e.seq limit 1) p on true;
  seqs := case when not needs_claim then seqs end;
end $$;

-- True if an earlier job or event of a job's subject waits. It is STABLE, so it has the snapshot of its caller.
create or replace function rowbell.builder_job_is_behind(builder int, job bigint) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return (select least((select w.event_seq from rowbell.subject_first_waiting(builder, e.subject) w),
                       (select a.event_seq from rowbell.subject_first_failed(e.subject) a)) < job
            from rowbell.events e where e.seq = job) is true;
end $$;

-- Ends jobs that were built, as job_finish_delivered.sql does with claimed ones. Returns their number.
create or replace function rowbell.builder_finish(builder int, seqs bigint[], is_well boolean) returns int
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  took_ms constant real := date_part('epoch', clock_timestamp() - statement_timestamp()) * 1000;
begin
  delete from rowbell.jobs j where j.subscription_id = builder and j.event_seq = any (seqs);
  if cardinality(seqs) = 1 then
    insert into rowbell.attempts_stored (subscription_id, event_seq, attempt, started_at, class, total_ms)
      values (builder, seqs[1], 1, statement_timestamp(), 'delivered', took_ms);
  else
    insert into rowbell.attempts_stored
      (subscription_id, event_seq, attempt, started_at, class, total_ms, batch_offsets, batch_total_ms)
      select builder, b.block + case when b.many then 0 else b.offsets[1] end, 1, statement_timestamp(), 'delivered',
             case when not b.many then took_ms end, case when b.many then b.offsets end, case when b.many then b.ms end
        from (select job - job % :ATTEMPT_BLOCK as block, count(*) > 1 as many,
                     array_agg((job % :ATTEMPT_BLOCK)::smallint) as offsets, array_agg(took_ms) as ms
                from unnest(seqs) as job
               group by 1) b;
  end if;
  if is_well is not true then
    update rowbell.subscription_state h set last_success_at = now(), failing_since = null, refused_since = null
     where h.subscription_id = (select k.subscription_id from rowbell.subscription_state k
                                 where k.subscription_id = builder for no key update skip locked);
  end if;
  return cardinality(seqs);
end $$;

-- INTERNAL for dispatcher.
-- Does up to `most` jobs of a builder.
--   has_more  some were postponed
--   busy      why they must wait for a lock or a relay
--   entries   the entries of indexes that finding them has read, by queue_entries_read
--   hints     for build_announce; NULL if there are none
--   is_cut    some did not fit into a builder's turn. A tracker keeps what it has found.
--   due_ms    until a tracker's tick is due, if that waits
create or replace function rowbell.build_next(
  builder int, most int, lowest bigint,
  out built int, out has_more boolean, out needs_claim boolean, out busy text, out entries bigint, out hints text[],
  out due_ms int, out is_cut boolean)
language plpgsql set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan as $$
declare
  before  constant bigint := rowbell.queue_entries_read();
  taken   constant record := rowbell.builder_take(builder, most, lowest);
  ahead   bigint[];   -- the jobs that overtake those
  done    bigint[];
  failed  bigint[];
  job     record;
  ignored text;
begin
  entries := rowbell.queue_entries_read() - before;
  needs_claim := taken.needs_claim is true;
  ahead := case when cardinality(taken.seqs) = most or taken.is_held and not needs_claim
                then rowbell.builder_overtakers(builder, most, taken.seqs) end;
  done := coalesce(ahead, taken.seqs, '{}');
  has_more := ahead is not null;
  if done <> '{}' then
    ignored := set_config('rowbell.held_hints', '{}', true);
    for job in select * from rowbell.build_batch(builder, coalesce(ahead, taken.seqs), fans_out => true) loop
      done := array_remove(done, job.seq);
      has_more := has_more or job.state in ('later', '55006');
      is_cut := is_cut or job.state = 'later' and taken.is_tracker is null;
      failed := failed || case when job.state not in ('later', '55006') then array[job.seq] end;
      busy := case when job.state = '55006' then job.problem end;
    end loop;
    if ahead is null then
      needs_claim := failed is not null;
    elsif failed is not null then
      ignored := rowbell.builder_overtakers(builder, most, taken.seqs, failed);
    end if;
    if needs_claim and rowbell.timeout_is_used(1) then
      perform rowbell.builder_note_overrun(builder);
    end if;
    if taken.is_tracker then
      due_ms := (select ceil(1000 * date_part('epoch', least(due - clock_timestamp(), '1 hour')))
                   from rowbell.trackers t cross join least(t.due_at, t.walk_due_at) as due
                  where t.subscription_id = builder and due > clock_timestamp());
    end if;
    hints := nullif(current_setting('rowbell.held_hints'), '{}')::text[];
  end if;
  built := case when done = '{}' then 0 else rowbell.builder_finish(builder, done, taken.is_well) end;
end $$;

-- INTERNAL for dispatcher.
-- Sends the hints of a build that has committed. NOTIFY has one lock for the server, which the build's own commit would
-- hold while it waits for the disk (G8). The empty hint is for a relay.
create or replace function rowbell.build_announce(hints text[]) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
  perform set_config('synchronous_commit', 'off', true);
  perform rowbell.jobs_hint(hint) from unnest(hints) as hint where hint <> '';
  if '' = any (hints) and rowbell.relays_sleep() then
    perform rowbell.wake_relay() from rowbell.installation i where i.wake = 'notify';
  end if;
end $$;
