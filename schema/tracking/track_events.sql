-- Turns the difference between an object and its copy into the events of a tracker's types.

-- Returns the types that get a tracker's differences. A type that was renamed has left them to its new name.
create or replace function rowbell.track_types(tracker int) returns rowbell.object_types[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return array(
    select o from rowbell.built_types() o
     where o.subscription_id = tracker and case when not o.settings ? 'until_seq' then true else not exists (
             select from rowbell.object_types l
              where l.subscription_id = tracker
                and (l.type_id = o.type_id or l.after_seq = (o.settings -> 'until_seq')::bigint
                                              and l.source - 'of' = o.source - 'of')) end
     order by o.type_id);
end $$;

-- Returns whether a type wants a difference, or NULL if its condition has no result. For the condition, a member that
-- one side lacks is unchanged: otherwise a paid order would become paid again.
create or replace function rowbell.track_wants(
  declared rowbell.object_types, root rowbell.due_roots, side rowbell.object_change, changed text[])
returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if not rowbell.object_takes(declared, side.op) or root.first_seq > (declared.settings -> 'until_seq')::bigint then
    return false;
  elsif not declared.source ?| '{condition,becomes}' then
    return true;
  end if;
  return case rowbell.condition_alone(jsonb_build_object('key', side.key, 'op', side.op) || case side.op
                when 'create' then jsonb_build_object('new', side.object)
                when 'delete' then jsonb_build_object('old', side.object)
                else jsonb_build_object('old', side.object || side.old, 'new', side.old || side.object,
                                        'changed', changed) end, rowbell.object_condition(declared))
         when 'true' then true when 'false' then false when 'null' then false end;
end $$;

-- Returns the event of one difference for a type. It has the time of the root's latest change. `previous`
-- gets the room that the object leaves.
create or replace function rowbell.track_built(
  plan rowbell.object_plan, declared rowbell.object_types, side rowbell.object_change, changed text[], sources jsonb)
returns rowbell.built_object
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  most     constant int := rowbell.object_most_bytes();
  built    rowbell.built_object :=
    rowbell.object_built(declared, side, plan.members, rowbell.sources_note(sources), most);
  room     constant int := most - octet_length(built.document ->> 'object');
  previous jsonb;
begin
  if side.op = 'update' then
    previous := (select coalesce(jsonb_object_agg(m, side.old -> m), '{}') from unnest(changed) as m
                  where side.old ? m);
    if octet_length(previous::text) > room then
      previous := rowbell.object_cut(previous, room);
    end if;
    built.document := built.document || jsonb_build_object('changed', changed, 'previous', previous);
  end if;
  return built;
end $$;

-- Returns the argument `cause` of track_compare. The walk for a new shape has no cause, but a root that has failed may
-- have changed before it.
create or replace function rowbell.track_cause(root rowbell.due_roots, copy rowbell.tracked_copies) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return case when copy.failed_seq is not null then 'change' when root.first_seq = 0 then null
              when root.first_seq = (select t.walk_seq from rowbell.trackers t
                                      where t.subscription_id = copy.subscription_id) then 'walk'
              else 'change' end;
end $$;

-- Returns the events for the difference between a copy and its root's present object, and what live pages must learn
-- besides the root's own events. A root that changes its scope is a delete and a create. With a `problem`, there are
-- none.
create or replace function rowbell.track_send(
  plan rowbell.object_plan, types rowbell.object_types[], root rowbell.due_roots, copy rowbell.tracked_copies,
  present rowbell.object_change, out events rowbell.built_object[], out streamed rowbell.object_change[],
  out problem text)
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  stays    constant boolean :=
    copy.object is not null and present.object is not null and copy.scope is not distinct from present.scope;
  cause    constant text := case when copy.shape <> rowbell.track_shape(plan) then rowbell.track_cause(root, copy) end;
  former   record := rowbell.track_compare(plan, copy, case when stays then present.object end, cause);
  in_rows  constant boolean := stays and rowbell.track_rows_differ(plan, copy, present.digest, cause);
  judged   rowbell.object_change;
  side     rowbell.object_change := rowbell.object_change_of(null, root.last_seq, root.key, 'delete', copy.scope);
  sides    rowbell.object_change[] := '{}'::rowbell.object_change[];
  wanted   rowbell.object_change[] := '{}'::rowbell.object_change[];
  built    rowbell.built_object;
begin
  present.seq := root.last_seq;
  present.key := root.key;
  if stays then
    present.op := 'update';
    present.old := former.object;
    former.changed := coalesce(former.changed, case when in_rows then '{}'::text[] end);
    sides := case when former.changed is null then sides else array[present] end;
  else
    present.op := 'create';
    side.object := former.object;
    sides := sides || case when side.object is not null then array[side] end
                   || case when present.object is not null then array[present] end;
  end if;
  foreach side in array sides loop
    side.object := rowbell.object_known(plan.declared, side.object);
    side.old := rowbell.object_known(plan.declared, side.old);
    judged := side;
    if cause = 'change' and stays then   -- a condition must also see the change of a redefined member
      judged.old := side.old || (select coalesce(jsonb_object_agg(m, copy.object -> m), '{}')
                                   from unnest(former.changed) as m where copy.object ? m);
    end if;
    for nth in 1 .. cardinality(types) loop
      side.plan := nth;
      side.is_wanted := rowbell.track_wants(types[nth], root, judged, former.changed);
      if side.is_wanted is null then
        problem := format('the condition of %s is neither true nor false', (rowbell.object_head(types[nth])).name);
        return;
      elsif side.is_wanted then
        wanted := array_append(wanted, side);
      end if;
    end loop;
  end loop;
  foreach side in array wanted loop
    built := rowbell.track_built(plan, types[side.plan], side, former.changed,
                                 case side.op when 'create' then plan.sources else former.sources end);
    built.context_seq := rowbell.object_context(plan.declared, side.scope, root.last_seq, root.root_seq, stays);
    built.first_cause := root.first_seq;
    events := array_append(events, built);
  end loop;
  foreach side in array sides loop
    if (plan.declared).settings ? 'scope_node' or in_rows and (plan.declared).settings @? '$.joined[1 to last].whole'
       or side.op = 'update' and not (plan.declared).settings -> 'fields' ?& former.changed then
      streamed := array_append(streamed, side);
    end if;
  end loop;
end $$;
