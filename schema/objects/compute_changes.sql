-- What computed members need of Rowbell's own tables: captured values, the moves of roots, and notes of slow members.
--
-- A statement's timeout fires only once, so nothing more can be computed after it. The slow member is therefore noted,
-- and its job is postponed. Later statements find the note, and poison the job without running the member again.

-- Returns the name of the note that a member was too slow for a change.
create or replace function rowbell.compute_slow_name(change rowbell.object_change, member text) returns text
language sql stable
return format('slow %s %L %s', (change).seq, rowbell.object_change_name(change), member);

-- INTERNAL for dispatcher, operator.
-- Notes that a member was too slow for a change.
create or replace function rowbell.compute_note_slow(
  plan rowbell.object_plan, change rowbell.object_change, member text, ticket text default rowbell.caller_ticket())
returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.object_plan_check(rowbell.caller_of(ticket), plan);
  perform rowbell.object_note((plan.reader).id, (plan.declared).type_id, change.seq,
                              rowbell.compute_slow_name(change, member));
end $$;

-- Forgets that note when its job is poisoned, so that a requeue runs the member again.
create or replace function rowbell.compute_forget_slow(declared rowbell.object_types, change rowbell.object_change)
returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  delete from rowbell.objects_made m
   where m.event_seq = (compute_forget_slow.change).seq
     and (m.type_id = declared.type_id
       and m.change ^@ rowbell.compute_slow_name(compute_forget_slow.change, '')) is true;
end $$;

-- Gives a root's own change its captured `new` and `old`. A create has no old row and a delete no other new one, so no
-- value crosses between two tenants.
create or replace function rowbell.compute_valued(plan rowbell.object_plan, change rowbell.object_change)
returns rowbell.object_change
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  declared rowbell.object_types := plan.declared;
  reader   rowbell.subscriptions := plan.reader;
  columns  constant jsonb := declared.settings #> '{computed,columns}';
  side     rowbell.object_change;
  data     jsonb;
begin
  -- They are read like the fields of a type that has just these columns.
  declared.settings := jsonb_build_object('fields', columns);
  reader.settings := jsonb_set(reader.settings, '{include}', columns);
  plan.declared := declared;
  plan.reader := reader;
  plan.members := rowbell.call_texts(declared.settings, 'fields');
  select rowbell.plain_data(reader, e, (plan.root).name || '.' || e.op, v, '{}') into data
    from rowbell.events e join rowbell.event_values v on v.event_seq = e.seq and v.subscription_id = 0
   where e.seq = change.seq;
  side := rowbell.object_valued(plan, change, data);
  change.new := side.object;
  if change.op <> 'create' then
    side.op := 'delete';
    side := rowbell.object_valued(plan, side, data);
    change.old := side.object;
  end if;
  change.problem := side.problem;
  return change;
end $$;

-- Returns the changes of a type with what its computed members need, or with the problem that one was too slow.
create or replace function rowbell.compute_prepared(plan rowbell.object_plan, changes rowbell.object_change[], room int)
returns rowbell.object_change[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  one      rowbell.object_change;
  note     text;
  prepared rowbell.object_change[] := '{}'::rowbell.object_change[];
begin
  foreach one in array changes loop
    if room <= 0 and one.seq > (changes[1]).seq then
      return prepared || rowbell.object_change_of(plan.place, one.seq, problem => 'later');
    elsif one.is_wanted and one.problem is null then
      note := rowbell.compute_slow_name(one, '');
      one.problem := (
        select format('compute %s: it took too long: add an index or change it, and requeue the job',
                      substr(m.change, length(note) + 1))
          from rowbell.objects_made m
         where m.event_seq = one.seq and (m.type_id = (plan.declared).type_id and m.change ^@ note) is true limit 1);
      if one.problem is null and not one.of_child and (plan.declared).settings #> '{computed,columns}' <> '[]' then
        one := rowbell.compute_valued(plan, one);
        room := room - pg_column_size(one);
      end if;
    end if;
    prepared := array_append(prepared, one);
  end loop;
  return prepared;
end $$;

-- INTERNAL for dispatcher, operator.
-- Returns for each job and key whether a later transaction may have taken that root from its scope, if only for a time.
create or replace function rowbell.compute_departed(
  plan rowbell.object_plan, seqs bigint[], keys text[], ticket text default rowbell.caller_ticket())
returns boolean[]
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
begin
  perform rowbell.object_plan_check(rowbell.caller_of(ticket), plan);
  return array(
    select exists (select from rowbell.events e cross join rowbell.departures_since(plan.root, c.key, e) d
                    where e.seq = c.seq and d.seq > e.seq and d.xact <> e.xact offset 0)
      from unnest(seqs, keys) as c (seq, key));
end $$;
