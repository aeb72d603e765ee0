-- Reads the joins of a root's change again, as they were at its commit (rewind/rewind_point.sql). The builder's
-- statement has read the present rows, which are right unless the root or a child has changed since.

-- INTERNAL for dispatcher, operator.
-- Does builder_differ for a caller that need not be a dispatcher.
create or replace function rowbell.objects_differ(
  plan rowbell.object_plan, may_differ boolean, changes rowbell.object_change[],
  ticket text default rowbell.caller_ticket())
returns rowbell.object_change[]
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.plans_check(rowbell.caller_of(ticket), array[plan]);
  return rowbell.builder_differ(plan, may_differ, changes);
end $$;

-- INTERNAL for dispatcher, operator.
-- Does rewind_point_of in the same way.
create or replace function rowbell.rewind_begin(
  plan rowbell.object_plan, change rowbell.object_change, ticket text default rowbell.caller_ticket())
returns rowbell.rewind_point
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off set jit = off
set plan_cache_mode = force_generic_plan as $$
begin
  perform rowbell.plans_check(rowbell.caller_of(ticket), array[plan]);
  return rowbell.rewind_point_of(plan, change);
end $$;

-- INTERNAL for dispatcher, operator.
-- And rows_rewound. It is STABLE, so it has the snapshot of the query that reads the rows (documents/join_read.sql).
create or replace function rowbell.former_rows(
  plan rowbell.object_plan, way rowbell.child_way, point rowbell.rewind_point, scope text, parent text[],
  present text[], ticket text default rowbell.caller_ticket(), out keys text[], out rows jsonb, out is_unknown boolean)
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off set jit = off
set plan_cache_mode = force_generic_plan as $$
begin
  is_unknown := way.id is not null and rowbell.timeout_is_used(0.5);
  if way = any (plan.ways) and not is_unknown then
    perform rowbell.plans_check(rowbell.caller_of(ticket), array[plan]);
    select * into keys, rows, is_unknown from rowbell.rows_rewound(plan, way, point, scope, parent, present);
  end if;
end $$;

-- Gives a root's own change the joins and the rows of expressions that it had, unless they are the present ones. A join
-- whose link is not known is left out.
create or replace function rowbell.object_rewound(plan rowbell.object_plan, change rowbell.object_change)
returns rowbell.object_change
language plpgsql as $$
declare
  guard  constant text := 'rowbell.child_has_changes';
  tree   jsonb;
  point  rowbell.rewind_point;
  given  jsonb;
  fields text[];
  former record;
begin
  if change.root_state = 'present' and change.is_rewound is null or change.of_child or change.object is null
     or change.problem is not null then
    return change;
  end if;
  point := rowbell.rewind_begin(plan, change);
  if point.seq is null then
    return rowbell.object_change_of(change.plan, change.seq, problem => 'later');
  end if;
  tree := (plan.reading).tree -> 'rewound';
  given := coalesce(change.links, '{}');
  fields := array(select n.field from rowbell.join_nodes(tree) n where n.parent = 1 and not exists (
                    select from unnest(n.ours) as c where c = any ((plan.reading).links) and not given ? c));
  given := given || jsonb_build_object('rowbell_plan', plan::text, 'rowbell_point', point::text,
                                       'rowbell_scope', change.scope, 'rowbell_key', change.key);
  plan.reading.tree := (plan.reading).tree - 'rewound' || tree || '{"call": "rowbell.former_rows"}'
    || case when has_function_privilege(guard::regproc::oid, 'execute')
            then jsonb_build_object('guard', guard, 'changed', 'rowbell.changed_ways') else '{}' end;
  former := rowbell.object_read_members(plan, change.key, fields, given);
  if former.is_large then
    former := rowbell.object_read_apart(plan, change.key, fields, given);
  end if;
  change.is_rewound := true;
  change.problem := former.problem;
  change.is_cut := change.is_cut or former.is_large;
  change.root_state := coalesce(case when point.undone is null then change.root_state end,
                                former.object ->> 'rowbell_root');
  change.rows := case when (plan.declared).settings ? 'computed' then rowbell.compute_rows(tree, former.object) end;
  change.object := change.object - fields || coalesce((
    select jsonb_object_agg(m.key, m.value)
      from (select * from jsonb_each(former.object) union all
            select * from jsonb_each(change.rows) r where r.value = rowbell.unknown_mark()) m
     where m.key = any (plan.members)), '{}');
  return change;
end $$;

-- Reads and rewinds one change by statements of its own, so that an error that needs a person, such as a missing column
-- or right, is only its problem. `scope` has the root's in the snapshot of the builder's statement, which expressions
-- use.
create or replace function rowbell.object_read_alone(
  plan rowbell.object_plan, change rowbell.object_change, scope text[])
returns rowbell.object_change
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if change.op <> 'delete' then
    change := (rowbell.objects_differ(plan, true, array[rowbell.object_read(plan, change)]))[1];
    change.root_state := case when change.root_state = 'present' and scope is distinct from array[change.scope]
                              then 'left' else change.root_state end;
  end if;
  return rowbell.object_rewound(plan, change);
exception when others then
  if rowbell.error_passes(sqlstate) then
    raise;
  end if;
  change.problem := rowbell.index_problem(sqlstate, sqlerrm, plan.root);
  return change;
end $$;
