-- How a database learns where dispatchers deliver from it, and tells that place from a copy (jobs/environment.sql).
--
-- A restore or a clone shows in the stored home. A snapshot is the same in every byte, so only a dispatcher can notice
-- it: the server is another, and so is the address. The address is the one in the dispatcher's URL, because the
-- server's own IP changes with each restart of a container.

-- Returns a dispatcher's addresses as they are stored. A shared pooler chooses the server by the login, as in
-- app.PROJECT. Only what the login adds to the role's name counts, so that a change of the role stops nothing.
create or replace function rowbell.home_addresses(reached text[]) returns text[]
language sql stable
return array(select replace(a, '?user=' || session_user, '?user=') from unnest(reached) as a);

-- Returns what a dispatcher with this ROWBELL_ENVIRONMENT and these addresses must do about the home, or NULL.
--   settle  there is no home yet
--   note    this is the home, but the server or an address is new
--   claim   this is not the home, but the dispatcher has the name of the mark; or a claim came too early, and the end
--           of the restore has set the sequence back
--   doubt   this may be a snapshot. A dispatcher with a known address ends the doubt.
create or replace function rowbell.home_step(claimed text, reached text[]) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  present constant text[] := rowbell.home_addresses(reached);
begin
  return (select case
            when e.home is null then 'settle'
            when is_same and not e.in_doubt and e.claimed_seq > (select q.last_value from rowbell.events_seq_seq q)
              then 'claim'
            when is_same and (e.addresses = '{}' or e.addresses && present or e.server = rowbell.server_start()
                              -- 0.8.0 stored no login. The next note drops such addresses.
                              or e.addresses && array(select split_part(a, '?user=', 1) from unnest(reached) as a)) then
              case when e.in_doubt or e.server is distinct from rowbell.server_start() or not e.addresses @> present
                   then 'note' end
            when e.name = rowbell.environment_spelled(claimed) and not rowbell.is_logical_copy() then 'claim'
            when is_same and not e.in_doubt then 'doubt' end
            from rowbell.environment e cross join lateral (values (e.home = rowbell.home_of(e.xmin))) as v (is_same)
           limit 1);
end $$;

-- INTERNAL for operator.
-- Makes this database the home, and returns its mark. It may be a restored backup, so versions jump ahead, outside
-- indexes are built again, and the portal's links end: one of them may have been revoked after the backup.
create or replace function rowbell.environment_claim() returns text
language plpgsql security definer set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  mark constant text := (rowbell.environment_lock()).name;
begin
  if rowbell.is_logical_copy() then
    raise exception 'logical replication still copies Rowbell''s tables into this database'
      using errcode = 'object_not_in_prerequisite_state', hint = 'Drop its replication subscription first.';
  end if;
  perform rowbell.outrun_lost_commits();
  perform rowbell.environment_write((mark, 'here', '{}', rowbell.server_start(), false, q.last_value))
     from rowbell.events_seq_seq q;
  delete from rowbell.portal_links;
  return mark;
end $$;

-- Takes the step of home_step. Another dispatcher may have been quicker, so it looks again under the lock.
create or replace function rowbell.home_follow(claimed text, reached text[]) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  present rowbell.environment := rowbell.environment_lock();
  step    constant text := rowbell.home_step(claimed, reached);
begin
  if step is null then
    return;
  elsif step = 'claim' then
    perform rowbell.environment_claim();
    present := rowbell.environment_lock();
  end if;
  present.in_doubt := step = 'doubt';
  if step <> 'doubt' then
    -- A restore in place looks like a restart. The margin is small, so that the sequence stays with the clock.
    perform rowbell.raise_seq(margin => 1000000) where present.server <> rowbell.server_start();
    reached := rowbell.home_addresses(reached);
    present.home := 'here';
    present.server := rowbell.server_start();
    present.addresses := reached || array(select a from unnest(present.addresses) as a
                                           where a <> all (reached) and a like '%?user=%' limit 100);
  end if;
  perform rowbell.environment_write(present);
end $$;

-- Marks the original with a dispatcher's name, unless a dispatcher without that name runs, which the mark would stop.
create or replace function rowbell.home_mark(mark text) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  present rowbell.environment;
begin
  if not rowbell.environment_name_is_good(mark) or rowbell.environment_stranger(mark) is not null then
    return;
  end if;
  present := rowbell.environment_lock();
  if present.name is null and not rowbell.is_copy() and rowbell.environment_stranger(mark) is null then
    present.name := mark;
    perform rowbell.environment_write(present);
  end if;
end $$;

-- INTERNAL for dispatcher, operator.
-- Keeps the home up to date for a dispatcher, and raises an error if the mark refuses it. `stay` is one of:
--   check     it changes nothing, and says what a dispatcher would find
--   once      it exits when nothing is due
--   resident  the usual dispatcher
--   marking   the same, and its name becomes the mark
-- Unless it `settles`, it gives a database no first home, so that clones of a developer's database work.
create or replace function rowbell.home_visit(
  claimed text, reached text[], stay text, settles boolean, out copy_error text, out is_marked boolean)
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  step constant text := rowbell.home_step(claimed, reached);
begin
  perform rowbell.environment_check(claimed, null);
  if step is not null and stay <> 'check' and (settles or step <> 'settle') then
    perform rowbell.home_follow(claimed, reached);
  end if;
  if (case when stay = 'check' and step is not null then step = 'doubt' else rowbell.is_copy() end) then
    copy_error := rowbell.copy_error();
  elsif stay = 'marking' and claimed is not null and rowbell.environment_mark() is null then
    perform rowbell.home_mark(rowbell.environment_spelled(claimed));
  end if;
  is_marked := rowbell.environment_mark() is not null;
end $$;

-- INTERNAL for dispatcher.
-- Admits a dispatcher's session, and shows its name to environment_stranger. Otherwise returns why not: an error would
-- undo the doubt, by which a snapshot's workers wait. Admissions and changes of the mark take turns at the table's
-- lock, so either a starting dispatcher sees the new mark, or the change sees that dispatcher.
create or replace function rowbell.environment_join(claimed text, reached text[]) returns text
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  refusal text;
begin
  if rowbell.home_step(claimed, reached) = 'doubt' then
    perform rowbell.home_follow(claimed, reached);
  end if;
  lock table rowbell.environment in row share mode;
  refusal := rowbell.environment_refusal(rowbell.environment_mark(), claimed);
  if refusal is null then
    perform rowbell.environment_check(claimed, null);
    perform pg_try_advisory_lock_shared(:LOCK_ENVIRONMENT, rowbell.environment_key(claimed));
  end if;
  return refusal;
end $$;
