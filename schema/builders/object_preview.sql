-- Shows what an event of an object type would have for a row.

-- Completes the data of a preview. The update of a tracked type pretends that its first member has
-- changed. The former value is the present one, which is sure to fit the schema.
create or replace function rowbell.object_sample(declared rowbell.object_types, data jsonb) returns jsonb
language sql stable
return data || coalesce((
  select jsonb_build_object('changed', array[m.key], 'previous', jsonb_build_object(m.key, m.value))
    from jsonb_each(data -> 'object') m where (declared).source ? 'track' and data ->> 'op' = 'update'
   order by ((declared).source -> 'becomes' ? m.key) is not true, m.key <> (declared).settings #>> '{fields,0}', m.key
   limit 1), '{}');

-- INTERNAL for operator.
-- Returns the scope and the data that an event of an object type would have for a row as it is now, whatever the
-- condition says. Returns no row if that row does not exist. `op` defaults to update, or else to the type's first.
create or replace function rowbell.object_preview(type text, key text, op text default null)
returns table (scope text, data jsonb)
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  declared constant rowbell.object_types := (
    select o from rowbell.object_types o join rowbell.event_types t on t.id = o.type_id
     where t.type = object_preview.type);
  ops      constant text[] := rowbell.object_event_ops(declared);
  plan     rowbell.object_plan;
  change   rowbell.object_change;
begin
  if declared.type_id is null then
    raise exception 'rowbell: % is not an object type', quote_nullable(type)
      using errcode = 'undefined_object', hint = 'See rowbell type list.';
  end if;
  op := coalesce(op, case when 'update' = any (ops) then 'update' else ops[1] end);
  perform rowbell.refuse('rowbell', format('type %s has no operation %L: it has %s', type, left(op, 60),
                                           array_to_string(ops, ', '))) where op <> all (ops);
  select * into plan from unnest(rowbell.object_plans(declared.subscription_id, declared.type_id)) p
   where not (p.declared).settings ? 'until_seq';
  if declared.source ? 'track' then
    change := (rowbell.track_read(plan, array[key], is_preview => true))[1];
  else
    perform rowbell.refuse('rowbell', plan.compute_problem);
    change := rowbell.object_read(
      plan, rowbell.object_change_of(plan.place, 0, key, replace(op, 'delete', 'update'), of_child => true));
    if declared.source ? 'compute' then
      change := rowbell.compute_change(plan, change, true);
    end if;
    change.object := change.object - case op when 'delete' then rowbell.delete_omits(declared) else '{}' end;
  end if;
  perform rowbell.refuse('rowbell', change.problem);
  if change.object is not null then
    change.object := rowbell.object_cut(rowbell.object_zoned(declared, rowbell.object_known(declared, change.object)),
                                        rowbell.object_most_bytes());
    return query values (change.scope, rowbell.object_sample(declared, jsonb_build_object('key', key, 'op', op)
      || rowbell.object_document(plan.members, change.object, '0000000000000000-0000-0000000000')));
  end if;
end $$;
