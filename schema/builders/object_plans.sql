-- A plan has what a builder must know of a type and its tables. The builder's statement has its plans as constants.

-- Returns the plan of a type. Any problem of a tracked type stops its whole tracker, since its types share their
-- copies.
create or replace function rowbell.object_plan_of(declared rowbell.object_types) returns rowbell.object_plan
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  root    constant rowbell.published := rowbell.published_named(declared.source ->> 'from');
  head    constant record := rowbell.object_head(declared);
  reading rowbell.reading := rowbell.reading_of(head.owner, rowbell.object_settings_now(declared));
  tree    jsonb;
  plan    rowbell.object_plan;
begin
  plan.declared := declared;
  plan.name := head.name;
  plan.root := root;
  plan.members := rowbell.object_all_members(declared);
  plan.sources := rowbell.type_sources(declared);
  plan.compute_problem := rowbell.compute_function_problem(declared);
  reading.names := rowbell.call_texts(declared.settings, 'fields');
  reading.scope_node := (declared.settings -> 'scope_node')::int;
  reading.whole_scope := true;
  reading.tree := reading.tree || '{"marks_unknown": true}';
  reading.inputs := rowbell.call_texts(declared.settings -> 'computed', 'columns');
  if declared.source ? 'track' then
    plan.reading := rowbell.track_reading(reading, declared.settings);
    plan.problem := coalesce(rowbell.object_problem(declared), plan.compute_problem, (
      select min(format('type %s: ', (rowbell.object_head(o)).name) || coalesce(
               rowbell.object_privacy_problem(
                 jsonb_populate_record(declared, jsonb_build_object('type_id', o.type_id))),
               rowbell.track_choice_problem(o)))
        from unnest(rowbell.track_types(declared.subscription_id)) o));
    if plan.problem is null then
      plan.outline := rowbell.track_outline(declared, root);
      plan.gates := rowbell.track_gates(declared.settings, root);
    end if;
    return plan;
  end if;
  reading.tree := reading.tree || jsonb_build_object('json_inputs', array(
    select i from unnest(reading.inputs) as i
     where rowbell.column_is_json(root.relation, rowbell.included_column(root, i))));
  if rowbell.object_reads_rows(declared) then
    tree := rowbell.rewound_tree(declared.settings);
    plan.ways := rowbell.child_ways(declared, tree);
    reading.links := rowbell.object_root_links(tree, root);
    reading.tree := reading.tree || jsonb_build_object(
      'rewound', tree, 'ways', array(select w.node from unnest(plan.ways) w));
  end if;
  plan.reading := reading;
  plan.condition := rowbell.object_condition(declared);
  select coalesce(array_agg(r.name), '{}'), coalesce(array_agg(r.side), '{}')
    into plan.condition_columns, plan.condition_sides from rowbell.condition_reads(plan.condition) r;
  plan.problem := case when root.relation is null then rowbell.object_table_problem(root, '{}')
                     else coalesce(rowbell.object_parent_problem(declared),
                                   rowbell.object_tenant_problem(declared)) end;
  plan.privacy_problem := rowbell.object_privacy_problem(declared);
  if declared.source ? 'becomes' then
    plan.becomes_problem := rowbell.becomes_doubt(declared, root);
  end if;
  return plan;
end $$;

-- INTERNAL for dispatcher, operator.
-- Returns the plans of a builder's types. They are made from the catalog, and have no value of a row. A tracker's
-- types share one plan.
create or replace function rowbell.object_plans(builder int, only_type int default null) returns rowbell.object_plan[]
language plpgsql stable security definer set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  declared rowbell.object_types;
  plan     rowbell.object_plan;
  plans    rowbell.object_plan[] := '{}'::rowbell.object_plan[];
begin
  for declared in select * from rowbell.built_types() o
                   where o.subscription_id = builder and o.type_id = coalesce(only_type, o.type_id)
                   order by o.source ? 'track' and o.settings ? 'until_seq', o.source ? 'of', o.type_id, o.after_seq,
                            o.settings -> 'until_seq' loop
    plan := rowbell.object_plan_of(declared);
    plan.place := cardinality(plans) + 1;
    plans := plans || plan;
    exit when declared.source ? 'track';
  end loop;
  return plans;
end $$;

-- Returns the builder of some plans, or raises 55006 unless they have its present types. With `reads`, they must
-- also be right about which captured values are read, and for whom. The rest is a dispatcher's own affair, since it may
-- store any document.
create or replace function rowbell.plans_builder(plans rowbell.object_plan[], reads boolean) returns int
language plpgsql stable as $$
declare
  builder constant int := ((plans[1]).declared).subscription_id;
  plan    rowbell.object_plan;
  stored  rowbell.object_types;
  owner   name;
begin
  foreach plan in array plans loop
    stored := plan.declared;
    if stored.settings ? 'until_seq' then
      select (select t.owner from rowbell.event_types t where t.id = o.type_id) into owner
        from rowbell.built_types() o where o.subscription_id = builder and o = stored;
    else
      select (select t.owner from rowbell.event_types t where t.id = o.type_id) into owner
        from rowbell.object_types o
       where o.type_id = stored.type_id and (o.subscription_id = builder and o = stored) is true;
    end if;
    if not found or reads and (
         ((plan.reading).owner, (plan.root).name, to_jsonb((plan.reading).names), to_jsonb((plan.reading).inputs),
          plan.condition::text) is distinct from
         (owner, stored.source ->> 'from', stored.settings -> 'fields', stored.settings #> '{computed,columns}',
          rowbell.object_row_condition(stored)::text)
         or not jsonb_path_query_array(stored.settings, '$.**.joined.ours[*]') ?& (plan.reading).links) then
      raise exception 'a type was changed meanwhile' using errcode = 'object_in_use';
    end if;
  end loop;
  return builder;
end $$;

-- Raises an error unless some plans are right, and the caller may build their events. That is a dispatcher, or a role
-- that could read the same rows and record an event of them.
create or replace function rowbell.plans_check(caller name, plans rowbell.object_plan[]) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  ignored constant int := rowbell.plans_builder(plans, reads => true);
  plan    rowbell.object_plan;
  denied  text;
begin
  if has_function_privilege(caller, 'rowbell.index_write'::regproc::oid, 'execute') then
    return;
  end if;
  foreach plan in array plans loop
    plan.place := null;
    if plan::text <> rowbell.object_plan_of(plan.declared)::text then
      raise exception 'a type was changed meanwhile' using errcode = 'object_in_use';
    elsif not rowbell.acts_as(caller, (plan.reading).owner) then
      denied := coalesce(denied, rowbell.object_denied(caller, plan.declared), case
        when not has_function_privilege(caller, 'rowbell.record'::regproc::oid, 'execute')
          then format('role %I may not record events: grant rowbell_record to %1$I', caller) end);
    end if;
  end loop;
  if denied is not null then
    raise exception '%', denied using errcode = 'insufficient_privilege';
  end if;
end $$;
