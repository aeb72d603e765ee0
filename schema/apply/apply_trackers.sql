-- What a command does for tracked types besides its steps: it alerts, waits for first walks, and removes copies.

-- Alerts for the tracked types whose definition stays, because the edit of this step needs --allow-deletes.
create or replace function rowbell.apply_alert_kept(caller name, step rowbell.plan_step) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.track_alert(o.subscription_id, r.name, 'kept', format(
            'an edit of %s can send many deletes, and was not applied: run rowbell apply --allow-deletes',
            coalesce('table ' || step.relation::regclass, 'the type')))
     from (select * from rowbell.track_types_decided(rowbell.published_of(step.relation))
            where rowbell.owns(caller, step.relation)
           union all
           select * from rowbell.object_type_named(step.name) k
            where step.object = 'type' and rowbell.may_manage(caller, (rowbell.object_head(k)).owner)) o
    cross join rowbell.object_head(o) r;
end $$;

-- Removes a part of the copies that no type needs any more, as the housekeeper would. Returns their number, or NULL if
-- there are none. It returns 0 for a type that has just ended, because an open transaction may still give it work.
create or replace function rowbell.apply_remove_copies(caller name) returns bigint
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  most_copies constant int := 20000;
  is_ending   constant boolean := exists (
    select from rowbell.ended_types d
     where case when d.source ? 'track' and d.subscription_id not in (
                  select o.subscription_id from rowbell.object_types o)
                then rowbell.may_manage(caller, (select t.owner from rowbell.event_types t where t.id = d.type_id))
                     and not rowbell.ended_type_has_work(d) end);
begin
  perform rowbell.ended_types_prune() where is_ending;
  return case when is_ending or exists (
                select from rowbell.trackers t
                 where (select true from rowbell.subscriptions s where s.id = t.subscription_id) is null)
              then rowbell.trackers_tend(most_copies) end;
end $$;

-- INTERNAL for everybody. It answers only for what the caller may change.
-- Returns the trackers that have not begun, of the types of a file or of one type. With `removes`, it first removes
-- copies, and returns a row with the state `removed` while there are some. Commit after each call.
create or replace function rowbell.trackers_awaited(
  file_name text, type_name text, removes boolean, ticket text default rowbell.caller_ticket())
returns table (id int, name text, types text, state text, rows_done bigint, rows_total bigint, problem text,
               has_dispatcher boolean)
language plpgsql security definer set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  caller constant name := rowbell.caller_of(ticket);
begin
  if removes and has_function_privilege(caller, 'rowbell.set_type_source'::regproc::oid, 'execute') then
    state := 'removed';
    rows_done := rowbell.apply_remove_copies(caller);
    if rows_done is not null then
      return next;
    end if;
  end if;
  return query
    select s.id, s.name, array_to_string(s.types, ', '), s.state, s.rows_done, s.rows_total, s.problem,
           exists (select from rowbell.processes p where p.program = 'rowbell-dispatcher')
      from rowbell.tracker_states() s
     where s.begun_at is null and exists (
             select from rowbell.object_types o cross join rowbell.object_head(o) r
              where o.subscription_id = s.id and (o.file = file_name or r.name = type_name)
                and rowbell.may_manage(caller, r.owner));
end $$;

-- INTERNAL for operator.
-- Calls tracker_advance, and raises an error if that finds a problem. It may be only the caller's, such as a missing
-- right, so it must neither stop the tracker nor alert.
create or replace function rowbell.apply_walk(tracker int) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  advanced constant boolean := rowbell.tracker_advance(tracker);
  problem  constant text := (select t.problem from rowbell.trackers t where t.subscription_id = tracker);
begin
  if advanced and problem is not null then
    raise exception '%', problem using errcode = 'object_not_in_prerequisite_state';
  end if;
  return advanced;
end $$;
