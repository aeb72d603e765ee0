-- Finding and releasing the jobs that a pause has held. Blocked jobs are left to ordering.sql.
--
-- Sorting is off, so that these functions use jobs_waiting_held. If the statistics know no held jobs, the planner would read and sort
-- all of them through jobs_waiting_state.

-- The subscriptions that have held jobs, at one index probe each.
create or replace function rowbell.held_subscriptions() returns setof int
language plpgsql stable set search_path = pg_catalog, pg_temp set enable_sort = off as $$
declare
  id int := 0;
begin
  loop
    id := (select k.subscription_id from rowbell.jobs_waiting k
            where k.state = 'held' and not k.blocked and k.subscription_id > id order by k.subscription_id limit 1);
    exit when id is null;
    return next id;
  end loop;
end $$;

-- Makes the lowest `most` (NULL: all) held jobs after after_seq ready, if their subscription is active. It skips locked jobs. Returns
-- their number and the highest seq.
create or replace function rowbell.release_held(target int, after_seq bigint, most int, out released bigint, out last_seq bigint)
language plpgsql set search_path = pg_catalog, pg_temp set enable_seqscan = off set enable_sort = off as $$
begin
  with moved as (
    delete from rowbell.jobs_waiting w
     where w.ctid = any (array(
             select k.ctid from rowbell.jobs_waiting k
              where (k.subscription_id, k.event_seq) > (target, after_seq) and k.subscription_id <= target
                and k.state = 'held' and not k.blocked
                and (select s.state = 'active' from rowbell.subscriptions s where s.id = target)
              order by k.subscription_id, k.event_seq limit most for update skip locked))
    returning w.event_seq, w.attempts, w.uncounted),
  ready as (
    insert into rowbell.jobs (subscription_id, event_seq, attempts, uncounted)
    select target, m.event_seq, m.attempts, m.uncounted from moved m on conflict do nothing)
  select count(*), max(m.event_seq) into released, last_seq from moved m;
end $$;
