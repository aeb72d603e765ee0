-- A value that was too large to capture is read from the root's present row, with the rights of a dispatcher or of a
-- test's login. It stays omitted unless that is still the same row, in the same scope.

-- INTERNAL for dispatcher, operator.
-- Returns the columns of a type whose new values were too large for the event of one of its jobs, and whether they were
-- unchanged. Returns none if the root may have departed since. Call it after the read: it then knows of each delete
-- that the read could see.
create or replace function rowbell.object_long_columns(
  plan rowbell.object_plan, seq bigint, ticket text default rowbell.caller_ticket())
returns table (name text, is_unchanged boolean)
language plpgsql security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
begin
  perform rowbell.plans_check(rowbell.caller_of(ticket), array[plan]);
  return query
    select f.name, (v.columns[f.place] = any (v.unchanged)) is true
      from rowbell.object_causes(plan.declared, (plan.root).id, array[seq]) e
      join rowbell.event_values v on v.event_seq = e.seq and v.subscription_id = 0
     cross join rowbell.values_find(v, (plan.reading).names || (plan.reading).inputs) f
     where v.new[f.place] is null and f.source = f.meant
       and not exists (select from rowbell.net_collections(e.xact, e.subject, e.key, e.scope))
       and not exists (select from rowbell.later_departures(plan.root, e.key, e))
       and not rowbell.changes_are_lost(rowbell.table_type_ids((plan.root).name), e.occurred_at,
                                        only_departures => true);
end $$;

-- Returns the present values of these included columns of a change's root, as far as they can be read in its scope.
--   is_large  one is missing because no object could have it
create or replace function rowbell.object_read_columns(
  plan rowbell.object_plan, change rowbell.object_change, names text[], out object jsonb, out is_large boolean)
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  reading rowbell.reading := plan.reading;
  name    text;
  part    record;
begin
  object := '{}';
  reading.links := null;
  foreach name in array names loop
    reading.names := array[name];
    reading.columns := array[coalesce((plan.root).sources[array_position((plan.root).include::text[], name)], name)];
    plan.reading := reading;
    part := rowbell.object_read_members(plan, change.key, array[name], null);
    is_large := is_large or part.is_large;
    if part.object ? name and part.scope is not distinct from change.scope then
      object := object || jsonb_build_object(name, part.object -> name);
    end if;
  end loop;
exception when others then   -- a type without joins needs no right to its root
  if rowbell.error_passes(sqlstate) then
    raise;
  end if;
end $$;

-- Gives a root's own change the long values that its object and its computed members lack.
create or replace function rowbell.object_with_long_values(plan rowbell.object_plan, change rowbell.object_change)
returns rowbell.object_change
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  reading constant rowbell.reading := plan.reading;
  present constant record := rowbell.object_read_columns(plan, change, array(
    select n from unnest(reading.names) as n where not change.object ? n
    union
    select n from unnest(reading.inputs) as n where not change.new ? n));
  long    record;
  value   jsonb;
begin
  change.is_cut := present.is_large;
  for long in select * from rowbell.object_long_columns(plan, change.seq) c where present.object ? c.name loop
    value := jsonb_build_object(long.name, present.object -> long.name);
    if long.name = any (reading.names) then
      change.object := change.object || value;
    end if;
    if long.name = any (reading.inputs) then
      change.new := change.new || value;
      change.old := case when long.is_unchanged then change.old || value else change.old end;
    end if;
  end loop;
  -- A former value cannot be read. Any will do for members that do not name `old`.
  change.old := (
    select coalesce(jsonb_object_agg(n.key, n.value), '{}') from jsonb_each(change.new) n
     where not exists (select from jsonb_array_elements((plan.declared).settings #> '{computed,members}') as m
                        where m -> 'columns' ? n.key and m ->> 'text' ~* '[[:<:]]old[[:>:]]')) || change.old;
  return change;
end $$;

-- Does that for each change of a builder that lacks a value, and so starts no statement for a usual batch. When the
-- values fill the batch or the turn is over, the next job gets the problem `later`, and is the last.
create or replace function rowbell.builder_long_values(plans rowbell.object_plan[], changes rowbell.object_change[])
returns rowbell.object_change[]
language plpgsql strict as $$
declare
  change   rowbell.object_change;
  nth      int := 0;
  last_seq bigint;   -- of the last read
  bytes    bigint := 0;
begin
  foreach change in array changes loop
    nth := nth + 1;
    continue when change.object is null or change.problem is not null or change.op = 'delete'
               or (change.object ?& ((plans[change.plan]).reading).names
                   and (change.new is null or change.new ?& ((plans[change.plan]).reading).inputs
                                              and change.old ?& ((plans[change.plan]).reading).inputs)) is not false;
    if change.seq > last_seq and (bytes > rowbell.builder_room() or rowbell.index_turn_is_over()) then
      changes := changes[:nth - 1] || rowbell.object_change_of(change.plan, change.seq, problem => 'later');
      exit;
    end if;
    changes[nth] := rowbell.object_with_long_values(plans[change.plan], change);
    bytes := bytes + pg_column_size(changes[nth]);
    last_seq := change.seq;
  end loop;
  if last_seq is null then
    return changes;
  end if;
  return rowbell.builder_confirmed(plans, changes);   -- the root may not have been locked before
end $$;
