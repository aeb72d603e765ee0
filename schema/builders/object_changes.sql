-- Turns the jobs of a builder into changes of roots. This reads only Rowbell's tables, with the rights of their owner.

-- Returns the data that a subscription of the type's owner would get of a root's event, with the `named` columns.
-- The other results are as in values_read.
--   is_open  the values are of a table that the owner may read as a whole
create or replace function rowbell.object_data(
  plan rowbell.object_plan, event rowbell.events, type_name text, stored rowbell.event_values, is_open boolean,
  named text[], out data jsonb, out unknown text[], out denied text)
language plpgsql stable as $$
declare
  rights record;
  layout record;
begin
  if is_open then
    data := rowbell.plain_row(rowbell.event_table(type_name, event.op), event.key, event.op, stored, '[]', named);
    if data is not null then
      return;
    end if;
  end if;
  rights := rowbell.values_rights((plan.reading).owner, null, named, stored);
  layout := rowbell.values_layout(named, null, rights.names, rights.places);
  denied := rights.denied;
  unknown := case when event.op = 'update' then layout.missing end;
  select rowbell.event_address(type_name, event.key, event.op) || m.members into data
    from rowbell.values_members(layout.names, layout.places, stored.columns,
                                rowbell.values_old(stored.old, stored.new, stored.unchanged), stored.new,
                                stored.unchanged, event.op, event.op <> 'create', event.op <> 'delete',
                                rowbell.values_version(event.seq, stored)) m
   where rights.denied is null;
end $$;

-- Returns only the `names` of one side of such data. A document has the rights of today's columns, so it takes no value
-- from another column of the same name.
create or replace function rowbell.object_side(
  plan rowbell.object_plan, stored rowbell.event_values, side jsonb, names text[], out object jsonb, out problem text)
language plpgsql stable as $$
declare
  name text;
begin
  object := coalesce(side, '{}');
  foreach name in array plan.condition_columns loop
    object := case when name <> all (names) then object - coalesce(name, '') else object end;
  end loop;
  if stored.event_seq <= (plan.root).reused_seq then
    object := object - array(select f.name from rowbell.values_find(stored, names) f
                              where f.source is distinct from f.meant);
  end if;
  problem := case when not object ?& names then rowbell.object_table_problem(plan.root, names) end;
end $$;

-- Returns one side of the inputs of computed members, whose stored values are `cells`. Its member rowbell_not_null
-- names those that are JSON's null. A null without a flag (capture/json_nulls.sql) is not known, and is left out.
create or replace function rowbell.inputs_flagged(
  plan rowbell.object_plan, stored rowbell.event_values, cells jsonb[], inputs jsonb)
returns jsonb
language plpgsql stable as $$
declare
  nulls constant text[] := array(select n from jsonb_array_elements_text((plan.reading).tree -> 'json_inputs') as n
                                  where inputs -> n = 'null');
begin
  if nulls = '{}' then
    return inputs || '{"rowbell_not_null": []}';
  end if;
  return (
    select inputs - nulls || coalesce(jsonb_object_agg(f.name, null), '{}')
           || jsonb_build_object('rowbell_not_null', array_agg(f.name) filter (where flag = 'true'))
      from rowbell.values_find(stored, nulls) f
     cross join cast(cells[array_position(stored.columns, rowbell.json_flag(stored.columns[f.place]))] as jsonb) as flag
     where jsonb_typeof(flag) = 'boolean');
end $$;

-- True if a root's values were as the type's `becomes` says before one of its events.
create or replace function rowbell.becomes_was_so(
  plan rowbell.object_plan, event rowbell.events, type_name text, seq bigint)
returns boolean
language plpgsql stable as $$
declare
  becomes constant jsonb := (plan.declared).source -> 'becomes';
  names   constant text[] := array(select jsonb_object_keys(becomes));
  stored  rowbell.event_values := (
    select v from rowbell.event_values v where v.event_seq = seq and v.subscription_id = 0);
  data    jsonb;
begin
  stored.old := coalesce(stored.old, array(select case when u.name = any (stored.unchanged) then u.value end
                                             from unnest(stored.columns, stored.new) as u (name, value)));
  event.op := 'delete';
  data := (rowbell.object_data(plan, event, type_name, stored, false, names)).data;
  return (data -> 'old' ?& names and data @@ rowbell.becomes_side(becomes, 'old')::jsonpath) is true;
end $$;

-- True if the create of a root must not fire `becomes`, which was so already: with another tenant before its
-- transaction, or from before its soft delete up to its undelete. A row with a new key is a new row.
--   departure  the event of that transaction with which it has left the other tenant
create or replace function rowbell.becomes_is_old(
  plan rowbell.object_plan, event rowbell.events, type_name text, stored rowbell.event_values, departure bigint)
returns boolean
language plpgsql stable as $$
begin
  if departure is not null or stored.old is not null then
    return rowbell.becomes_was_so(plan, event, type_name, coalesce(departure, event.seq));
  elsif stored.unchanged is null then
    return false;
  end if;
  return rowbell.becomes_was_so(plan, event, type_name, event.seq) and exists (
    select from (select max(d.seq) as seq from rowbell.departures(plan.root, event.key, event) d
                  where d.key is not null and d.seq < event.seq) l
     where l.seq is not null and rowbell.becomes_was_so(plan, event, type_name, l.seq));
end $$;

-- Decides by a type's condition whether it wants a change of its root, and gives it the captured values that the type
-- needs. If one side of an update belongs to another tenant, neither the condition nor the object sees it.
create or replace function rowbell.object_valued(
  plan rowbell.object_plan, change rowbell.object_change, event rowbell.events, type_name text,
  stored rowbell.event_values, is_open boolean)
returns rowbell.object_change
language plpgsql stable as $$
declare
  reading  constant rowbell.reading := plan.reading;
  own_side constant text := case change.op when 'delete' then 'old' else 'new' end;
  given    record := rowbell.object_data(plan, event, type_name, stored, is_open,
                                         reading.names || array_remove(plan.condition_columns, null));
  missing  text;
  verdict  jsonb;
  side     record;
begin
  if plan.condition is not null and given.denied is null then
    missing := case when given.data ? 'omitted' then
      rowbell.condition_gap(plan.condition_columns, plan.condition_sides, given.unknown, given.data) end;
    verdict := case when missing is null then rowbell.condition_alone(
      (case when coalesce(stored.context, stored.traceparent) is null then given.data
            else rowbell.values_context(stored) || given.data end || jsonb_build_object('op', change.op))
        - case change.op when 'create' then '{old,changed}' when 'delete' then '{new,changed}' else '{}'::text[] end,
      plan.condition) end;
    if plan.becomes_problem is not null and (verdict = 'false' or (plan.declared).source @? '$.becomes.*.not') then
      change.is_wanted := change.op = 'create' or verdict is distinct from 'false' or given.data -> 'changed' ?| array(
        select jsonb_object_keys((plan.declared).source -> 'becomes'));
      change.problem := plan.becomes_problem;
      return change;
    end if;
    if verdict is distinct from 'true' then
      change.is_wanted := verdict is null or verdict not in ('false', 'null');
      change.problem := case when missing is null then 'the condition is neither true nor false' else format(
        'the event lacks the value of %s, which the condition needs: %s', missing,
        rowbell.value_missing_cause(change.seq, missing)) end;
      return change;
    end if;
  end if;
  side := rowbell.object_side(plan, stored, given.data -> own_side, reading.names);
  change.object := side.object;
  change.problem := coalesce(given.denied, side.problem);
  if reading.links is not null then
    change.links := coalesce(
      (rowbell.object_data(plan, event, type_name, stored, is_open, reading.links)).data -> own_side,
                             '{}');
  end if;
  if reading.inputs is null then
    return change;
  end if;
  given := rowbell.object_data(plan, event, type_name, stored, is_open, reading.inputs);
  side := rowbell.object_side(plan, stored, given.data -> own_side, reading.inputs);
  change.new := side.object;
  change.problem := coalesce(change.problem, given.denied, side.problem);
  if change.op <> 'create' then
    change.old := (rowbell.object_side(plan, stored, given.data -> 'old', reading.inputs)).object;
  end if;
  if reading.tree -> 'json_inputs' <> '[]' then
    stored.old := rowbell.values_old(stored.old, stored.new, stored.unchanged);
    change.new := rowbell.inputs_flagged(plan, stored, case own_side when 'old' then stored.old else stored.new end,
                                         change.new);
    change.old := rowbell.inputs_flagged(plan, stored, stored.old, change.old);
  end if;
  return rowbell.compute_prepared(plan, change);
end $$;

-- INTERNAL for dispatcher.
-- Returns the changes of roots that some jobs stand for, in their order, and for each type that wants them. Once the
-- values fill a batch, the next job has the problem `later`. A change that is not wanted is for the stream, or without
-- a key it is a collection event.
--   streams    the stream is on
--   looked_up  the result of object_lookups for each plan that needs one. It must be older than this call's snapshots.
create or replace function rowbell.builder_changes(
  plans rowbell.object_plan[], seqs bigint[], streams boolean, looked_up jsonb[])
returns rowbell.object_change[]
language plpgsql strict security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  builder  constant int := rowbell.plans_builder(plans, reads => true);
  room     int := rowbell.builder_room();
  cause    record;
  plan     rowbell.object_plan;
  problem    text;
  doubt    text;        -- of a change's tenant. It poisons only a change that is wanted.
  checked  text;        -- the role and the table that `granted` is about
  granted  boolean;
  sides    rowbell.object_change[];
  change   rowbell.object_change;
  changes  rowbell.object_change[] := '{}'::rowbell.object_change[];
  followed int[];       -- the plans that may have changes of children
  unsorted boolean;
begin
  for cause in
      select e as event, e.seq, e.key, e.op, e.scope, t.type, t.published_id,
             (select v from rowbell.event_values v where v.event_seq = e.seq and v.subscription_id = 0) as stored,
             (select true from rowbell.net_group(e.xact, e.subject, e.scope) s where s.seq = e.seq) as is_net,
             -- A fold leaves a row's first values with its delete. Until then, the first step has them.
             (select coalesce(min(s.seq) filter (where (select x.fanned_out_at is null from rowbell.events x
                                                         where x.seq = s.seq)), max(s.seq))
                from rowbell.steps s
               where e.op = 'create' and s.xact = e.xact and s.subject = e.subject
                 and s.scope <> coalesce(e.scope, '') and s.seq < e.seq and s.op is not null) as departure,
             array(select concat(m.type_id, ' ', m.change) from rowbell.objects_made m
                    where m.event_seq = e.seq and (m.subscription_id = builder) is true) as notes
        from rowbell.events e
       cross join lateral (select y.type, y.published_id from rowbell.event_types y where y.id = e.type_id offset 0) t
       where e.seq = any (seqs) and builder = any (e.fanout) order by e.seq loop
    if room <= 0 then
      changes := changes || rowbell.object_change_of(1, cause.seq, problem => 'later');
      exit;
    end if;
    foreach plan in array plans loop
      continue when not rowbell.object_spans(plan.declared, cause.seq);
      problem := coalesce(plan.problem, looked_up[plan.place] ->> 'problem');
      if cause.key is null then
        changes := changes || rowbell.object_change_of(plan.place, cause.seq, is_wanted => false);
      end if;
      if problem is not null then
        changes := changes || rowbell.object_change_of(plan.place, cause.seq, problem => problem);
      end if;
      continue when cause.key is null or problem is not null;
      if (streams or rowbell.object_follows_children(plan.declared)) and (plan.place = any (followed)) is not true
         and (cause.published_id <> (plan.root).id or rowbell.object_joins_itself(plan.declared)) then
        followed := followed || plan.place;
      end if;
      continue when cause.published_id is distinct from (plan.root).id;

      if (plan.reading).scope_node is null then
        sides := array[rowbell.object_change_of(plan.place, cause.seq, cause.key, cause.op, cause.scope)];
      else
        unsorted := true;
        sides := array(
          select rowbell.object_change_of(plan.place, cause.seq, cause.key, t.op, t.scope, false, w.is_wanted, t.doubt)
            from rowbell.parent_changes(plan.declared, plan.root, cause.event, looked_up[plan.place] -> 'parents') t
            join unnest('{t,f}'::boolean[]) as w (is_wanted)
              on w.is_wanted or streams and coalesce(t.scope, t.doubt) is not null);
      end if;
      foreach change in array sides loop
        if not change.is_wanted then
          null;
        elsif not rowbell.object_takes(plan.declared, change.op)
              or concat((plan.declared).type_id, ' ', rowbell.object_change_name(change)) = any (cause.notes) then
          continue;
        elsif cause.is_net is null then
          change.problem := format('table %s had no net changes then, so its values may never have been committed',
                                   (plan.root).name);
        else
          doubt := change.problem;
          if concat((plan.root).relation::oid, ' ', (plan.reading).owner) is distinct from checked then
            checked := concat((plan.root).relation::oid, ' ', (plan.reading).owner);
            granted := rowbell.table_is_granted((plan.reading).owner, (plan.root).relation);
          end if;
          change := rowbell.object_valued(
            plan, change, cause.event, cause.type, cause.stored,
            granted and (rowbell.values_origin(cause.stored))[1] = rowbell.table_numbering((plan.root).relation));
          continue when not change.is_wanted
                     or change.op = 'create' and (plan.declared).source ? 'becomes'
                        and rowbell.becomes_is_old(plan, cause.event, cause.type, cause.stored, cause.departure);
          change.problem := coalesce(doubt, change.problem);
          change.was_poisoned := cause.notes <> '{}';
          room := room - pg_column_size(change);
          if rowbell.object_follows_children(plan.declared) and change.op <> 'delete' and change.problem is null
             and not change.was_poisoned and rowbell.root_is_overtaken(plan.declared, cause.event) then
            changes := array_append(changes, change);
            change := rowbell.compute_prepared(
              plan, rowbell.object_change_of(plan.place, cause.seq, cause.key, of_child => true));
          end if;
        end if;
        changes := array_append(changes, change);
      end loop;
    end loop;
  end loop;
  if followed is null and unsorted is null then
    return changes;
  end if;
  return array(
    select c from unnest(changes || array(
      select k from unnest(followed) as place
       cross join rowbell.child_changes(plans[place], seqs, streams, looked_up[place] -> 'roots') k)) c
     order by c.seq, c.of_child, c.op = 'create', c.plan);
end $$;

-- INTERNAL for dispatcher, operator.
-- The same for a caller that need not be a dispatcher.
create or replace function rowbell.object_changes(
  plans rowbell.object_plan[], seqs bigint[], streams boolean, looked_up jsonb[],
  ticket text default rowbell.caller_ticket())
returns rowbell.object_change[]
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.plans_check(rowbell.caller_of(ticket), plans);
  return rowbell.builder_changes(plans, seqs, streams, looked_up);
end $$;
