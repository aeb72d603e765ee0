-- The option expire_after. A job that has waited for that long since its fan-out, or since it was sent again by hand
-- (jobs/expiry_restarts.sql), is cancelled with the class `expired`. The retention then removes it with its event.
-- Only the housekeeper writes rowbell.expiries, and it skips locked jobs.

-- Cancels those of these jobs that are not running, locked, or restarted since `before`. Returns their number.
-- Unlike cancel_seqs, it does not end the back-off of a failing receiver.
create or replace function rowbell.expire_seqs(target rowbell.subscriptions, seqs bigint[], before timestamptz)
returns int
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  subjects text[];   -- one for each expired job
begin
  perform rowbell.jobs_set_aside(array(
    select l.at from unnest(seqs) as seq, lateral (
      select k.ctid as at from rowbell.jobs k
       where k.subscription_id = target.id and k.event_seq = seq and (k.lease_until is null or k.lease_until < now())
       limit 1 for update skip locked) l
     where (rowbell.expiry_restarted_at(target.id, seq) >= before) is not true), 'held');
  with changed as (
    update rowbell.jobs_waiting w set state = 'cancelled', last_class = 'expired', run_at = null, blocked = false
     where w.ctid = any (array(
             select l.at from unnest(seqs) as seq, lateral (
               select k.ctid as at from rowbell.jobs_waiting k   -- the array and the order force the primary key
                where k.subscription_id = any (array[target.id]) and k.event_seq = seq and k.state || '' <> 'cancelled'
                order by k.subscription_id limit 1 for update skip locked) l
              where (rowbell.expiry_restarted_at(target.id, seq) >= before) is not true))
    returning w.subject)
  select array_agg(c.subject) into subjects from changed c;
  if rowbell.jobs_unblock(target.id, subjects) > 0 then
    perform rowbell.jobs_wake(array[target.id], seqs[1]);
  end if;
  return coalesce(cardinality(subjects), 0);
end $$;

-- Examines at most `most` jobs of a subscription that has the option, oldest first, until it meets a young one.
-- Expired jobs stay at the front of the queue for days, so it continues at the seq that it has reached. Once an hour it
-- begins again, for the jobs that it had to pass and those that were queued below that seq.
create or replace function rowbell.expire_step(target rowbell.subscriptions, most int, out looked int, out expired int)
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  before   constant timestamptz := now() - (target.settings ->> 'expire_after_ms')::float8 * interval '1 millisecond';
  progress rowbell.expiries;
  job      record;
  due      bigint[];
  due_soon bigint;   -- the first job that the next run should see again
begin
  select * into progress from rowbell.expiries x where x.subscription_id = target.id;
  if (progress.began_at between now() - interval '1 hour' and now()) is not true then
    progress.began_at := now();
    progress.reached_seq := 0;
  end if;
  looked := 0;
  for job in
      select j.event_seq, j.state, e.*
        from (select k.event_seq, k.state from rowbell.job_states k
               where (k.subscription_id, k.event_seq) > (target.id, progress.reached_seq)
                 and k.subscription_id <= target.id
               order by k.subscription_id, k.event_seq limit most) j
        left join lateral (select v.occurred_at, v.fanned_out_at, rowbell.event_is_read(v) as is_read
                             from rowbell.events v
                            where j.state <> 'cancelled' and v.seq = j.event_seq limit 1) e on true loop
    exit when job.occurred_at >= before;
    looked := looked + 1;
    progress.reached_seq := job.event_seq;
    -- A backfill must be complete when it says so. It waits for its receiver, so its rows are few.
    continue when job.state = 'cancelled' or job.is_read;
    if job.state = 'running' or job.fanned_out_at >= before then
      due_soon := coalesce(due_soon, job.event_seq);
    else
      due := due || job.event_seq;
    end if;
  end loop;
  if looked < most then
    progress.reached_seq := least(progress.reached_seq, due_soon - 1);
  end if;
  expired := case when due is null then 0 else rowbell.expire_seqs(target, due, before) end;

  insert into rowbell.expiries as x (subscription_id, began_at, reached_seq, expired, unannounced, announced_at)
    select target.id, progress.began_at, progress.reached_seq, expired, expired, '-infinity' where looked > 0
    on conflict (subscription_id) do update
      set began_at = excluded.began_at, reached_seq = excluded.reached_seq,
          expired = x.expired + excluded.expired, unannounced = x.unannounced + excluded.expired,
          is_news = x.is_news or excluded.expired > 0 and exists (
            select from rowbell.subscription_state h
             where h.subscription_id = target.id and h.last_success_at > x.announced_at);
end $$;

-- Announces the expired jobs of at most `most` subscriptions, and returns the number of these. A subscription is
-- announced again only if a job expires after its next delivery, and at most once an hour.
create or replace function rowbell.expiry_announce(most int) returns int
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  pending   record;
  announced int := 0;
begin
  for pending in
      select x.subscription_id, x.unannounced from rowbell.expiries x
       where x.unannounced > 0 and x.is_news and x.announced_at < now() - interval '1 hour'
       order by x.announced_at limit most loop
    update rowbell.expiries x set unannounced = 0, announced_at = now(), is_news = false
     where x.subscription_id = pending.subscription_id;
    perform rowbell.announce(pending.subscription_id, 'rowbell.subscription.expired',
                             jsonb_build_object('jobs', pending.unannounced));
    announced := announced + 1;
  end loop;
  return announced;
end $$;

-- INTERNAL for dispatcher.
-- One step through the subscriptions after after_id (0 at first) that have jobs; idle ones cost nothing. It examines at
-- most `most` jobs. Returns the number of expired jobs, and the id to continue after (NULL at the end).
create or replace function rowbell.expire_jobs(after_id int default 0, most int default 1000)
returns table (expired bigint, last_id int)
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off set jit = off as $$
declare
  visit_cost   constant int := 10;   -- of a subscription, counted in jobs
  most_told    constant int := 100;
  next_ready   int := after_id;
  next_waiting int := after_id;
  target       rowbell.subscriptions;
  step         record;
begin
  expired := 0;
  last_id := after_id;
  while most > 0 loop
    if next_ready = last_id then
      next_ready := (select j.subscription_id from rowbell.jobs j
                      where j.subscription_id > last_id order by j.subscription_id limit 1);
    end if;
    if next_waiting = last_id then
      next_waiting := (select j.subscription_id from rowbell.jobs_waiting j
                        where j.subscription_id > last_id order by j.subscription_id, j.event_seq limit 1);
    end if;
    if least(next_ready, next_waiting) is null then
      last_id := case when rowbell.expiry_announce(most_told) = most_told then last_id end;
      exit;
    end if;
    select * into target from rowbell.subscriptions s
     where s.id = least(next_ready, next_waiting) and s.settings ? 'expire_after_ms';
    if found then
      select * into step from rowbell.expire_step(target, most);
      expired := expired + step.expired;
      most := most - step.looked;
      exit when most = 0;   -- it may have more
    end if;
    last_id := least(next_ready, next_waiting);
    most := most - visit_cost;
  end loop;
  return next;
end $$;
