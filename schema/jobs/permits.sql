-- The rate of a worker subscription. docs/internals/decisions/0014-turns.md has the reasons.
--
-- Each start of a job uses a permit. Permit number n arises n / rate seconds after 1970, so no fraction is lost. It is
-- valid for a second, which is how long workers sleep after an empty fetch, and at least until the next one arises.
--
-- Consecutive permits form a group, with at most 32 groups in a second. The groups use a ring of 512 rows of
-- rowbell.permits in turn. So a fetch whose transaction stays open keeps only its own groups' rows from the others.
-- used_at is in the key, so that a row's newest version is found first, also while vacuum is held back.

-- Returns the number of rows in a ring.
create or replace function rowbell.permits_ring() returns int
language sql immutable
return 512;

-- Returns the number of the newest permit at this time.
create or replace function rowbell.permit_at(rate float8, clock timestamptz) returns bigint
language sql stable
return floor(date_part('epoch', clock) * rate);

-- Adds the ring of a subscription that has got its first rate. The ring stays, because workers may have locked it.
create or replace function rowbell.permits_add(worker rowbell.subscriptions) returns void
language sql set search_path = pg_catalog, pg_temp
begin atomic
  insert into rowbell.permits (subscription_id, place)
  select (worker).id, generate_series(0, rowbell.permits_ring() - 1)
   where (worker).settings ? 'rate'
     and not exists (select from rowbell.permits p where p.subscription_id = (worker).id);
end;

-- Returns the groups of the permits from lowest to highest, each with its row and the range that is still free. A
-- number in the row that is not of the group is from an earlier time, or from another rate.
create or replace function rowbell.permit_groups(worker_id int, rate float8, lowest bigint, highest bigint)
returns table (at tid, used_at timestamptz, last_used bigint, first_free bigint, last_free bigint)
language sql stable
begin atomic
  select p.ctid, p.used_at, p.last_used,
         greatest(lowest, case when p.last_used / s.size = nth then p.last_used + 1 else nth * s.size end),
         least(highest, (nth + 1) * s.size - 1)
    from (select ceil(rate / 32)::bigint) as s (size)
   cross join generate_series(lowest / s.size, highest / s.size) as nth
   cross join lateral (select k.ctid, k.last_used, k.used_at from rowbell.permits k
                        where k.subscription_id = worker_id and k.place = (nth % rowbell.permits_ring())::int
                        order by k.used_at desc limit 1) p;
end;

-- Locks up to qty valid permits, oldest first, and at most one for each ready job. Both arrays have an element for each
-- permit: its row and its number.
create or replace function rowbell.permits_lock(
  worker_id int, rate float8, qty int, clock timestamptz, out places tid[], out numbers bigint[])
language plpgsql as $$
declare
  newest constant bigint := rowbell.permit_at(rate, clock);
  oldest constant bigint := least(rowbell.permit_at(rate, clock - interval '1 second') + 1, newest);
begin
  -- A slow rate's permit may be used just before the next arises. That one then waits, less one sleep of a worker.
  if rate < 1 then
    perform from rowbell.permit_groups(worker_id, rate, newest - 1, newest - 1) g
      where clock between g.used_at and g.used_at + (1 / rate - 1) * interval '1 second';
    qty := case when found then 0 else qty end;
  end if;
  select coalesce(array_agg(p.at), '{}'), array_agg(p.number) into places, numbers
    from (select l.ctid as at, generate_series(g.first_free, g.last_free) as number
            from (select * from rowbell.permit_groups(worker_id, rate, oldest, newest) f
                   where f.first_free <= f.last_free offset 0) g
           cross join lateral (   -- last_used differs if another fetch has used the row after our snapshot
             select k.ctid from rowbell.permits k
              where k.ctid = g.at and k.last_used = g.last_used for update skip locked) l
           limit (select count(*) from (select from rowbell.jobs j
                                         where j.subscription_id = worker_id
                                           and j.event_seq >= (select rowbell.queue_start(worker_id))
                                           and (j.lease_until is null or j.lease_until < clock) limit qty) ready)) p;
end $$;

-- Uses the first `jobs` of the permits from permits_lock.
create or replace function rowbell.permits_use(places tid[], numbers bigint[], jobs int, clock timestamptz) returns void
language plpgsql as $$
begin
  update rowbell.permits p
     set used_at = clock,
         last_used = (select max(numbers[nth]) from unnest(array_positions(places[:jobs], p.ctid)) as nth)
   where p.ctid = any (places[:jobs]);
end $$;

-- Makes all permits free again, for the tests of an application.
create or replace function rowbell.permits_reset() returns void
language sql
begin atomic
  update rowbell.permits p set last_used = default, used_at = default
   where p.ctid = any (array(select k.ctid from rowbell.permits k where k.last_used > 0 for update skip locked));
end;

-- True if a subscription's workers have used at least half of the permits of the last five seconds, or at a slow rate
-- one of the last two. Its ready jobs then wait for the rate, and more workers would not help.
create or replace function rowbell.permits_are_used(worker_id int) returns boolean
language plpgsql stable set enable_sort = off as $$
declare
  rate   constant float8 := (select s.settings -> 'rate' from rowbell.subscriptions s where s.id = worker_id)::float8;
  newest constant bigint := rowbell.permit_at(rate, statement_timestamp());
  oldest constant bigint := newest - greatest(floor(5 * rate), 1)::bigint;
begin
  return (select avg((g.first_free > g.last_free)::int) >= 0.5
            from rowbell.permit_groups(worker_id, rate, oldest, newest) g) is true;
end $$;
