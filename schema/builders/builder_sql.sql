-- Compiles a builder's types into one statement, which builds and stores the objects of some jobs. Their tables, types,
-- trust and rights are checked here, and a dispatcher keeps the statement (rows/kept_statements.sql). Each clause is
-- written only where a type needs it. schema/samples.md shows an example.
--   $1 bigint[]  the jobs; NULL does nothing
--   $2 boolean   fans_out: see objects_record

-- Writes the stamp of a builder: all that its statement depends on.
create or replace function rowbell.builder_stamp(builder int) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  declared  rowbell.object_types;
  relations oid[];
  names     text[] := '{}'::text[];
  readers   name[];
  others    oid[];
  more      text[] := array['array(select t.state <> ''off'' from rowbell.streams t)', format(
    'array(select (o.xmin, (select t.xmin from rowbell.event_types t where t.id = o.type_id)) '
    'from (select xmin, type_id from rowbell.object_types where subscription_id = %1$s union all '
    'select xmin, type_id from rowbell.ended_types where subscription_id = %1$s) o)', builder)];
begin
  for declared in select * from rowbell.built_types() o where o.subscription_id = builder loop
    names := names || rowbell.object_tables(declared);
    if rowbell.object_reads_rows(declared) then
      readers := readers || (rowbell.object_head(declared)).owner;
    end if;
    if declared.source ? 'becomes' then
      more := more || array(select rowbell.becomes_stamps(declared.source -> 'becomes',
                                                          rowbell.published_named(declared.source ->> 'from')));
    end if;
    if declared.settings ? 'computed' then
      relations := rowbell.compute_relations(declared.settings)
                   || (rowbell.published_named(declared.source ->> 'from')).relation::oid;
      others := others || relations;
      more := more || array(select rowbell.compute_stamp(declared, relations));
    end if;
  end loop;
  return rowbell.stamp_sql(array(select distinct unnest(names) order by 1), array(select distinct unnest(readers)),
                           more, others);
end $$;

-- Returns the name under which a session keeps the statement of a builder.
create or replace function rowbell.builder_kept(builder int) returns text
language sql stable
return rowbell.kept_name('builder ' || builder);

-- Returns `changes`, or raises 55006 unless these are still the plans of their builder. They name the columns whose
-- rights the objects get, so this must follow the locks of the tables.
create or replace function rowbell.builder_confirmed(plans rowbell.object_plan[], changes rowbell.object_change[])
returns rowbell.object_change[]
language plpgsql strict set search_path = pg_catalog, pg_temp set lock_timeout = '1ms' as $$
declare
  builder constant int := ((plans[1]).declared).subscription_id;
begin
  if rowbell.builder_kept(builder) is not null then
    begin
      execute format('execute %I (null, null)', rowbell.builder_kept(builder));
      return changes;
    exception when others then   -- it is missing or out of date
    end;
  end if;
  if plans::text <> rowbell.object_plans(builder)::text then
    raise exception 'a type or its table was changed meanwhile' using errcode = 'object_in_use';
  end if;
  return changes;
end $$;

-- Opens the tables of a type, and writes the expression that gives the change n.c its joins. With `alone`, or if the
-- tables cannot be read, it calls a function instead, which blames only that change for an error.
create or replace function rowbell.builder_read_sql(plan rowbell.object_plan, alone boolean) returns text
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  reading rowbell.reading := plan.reading;
  query   text;
begin
  if alone or not rowbell.object_follows_children(plan.declared) then   -- all else is captured
    reading := rowbell.reading_narrowed(reading, case when alone then '{}'::text[] end);
    reading.inputs := null;
  end if;
  begin
    query := rowbell.document_sql(reading, plan.root, '(n.c).key');
    execute format('select from (select null::rowbell.object_change as c offset 0) n, lateral (%s) d limit 0', query);
  exception when others then
    if rowbell.error_passes(sqlstate) then
      raise;
    end if;
    return format('rowbell.object_read_alone(%L, n.c, null)', plan);
  end;
  return format(case when alone then 'rowbell.object_read_alone(%L, n.c, (select array[d.scope] from (%s) as d))'
                     else $sql$rowbell.object_rewound(%1$L, coalesce((
        select rowbell.object_complete(%1$L, n.c, d.scope, d.document) from (%2$s) as d
         where (n.c).op <> 'delete' and rowbell.join_fits(d.bytes)), n.c))$sql$ end, plan, query);
end $$;

-- Writes the query that completes the array `changes` one by one, by the `clauses` of their types. When the objects
-- fill the batch or the turn is over, the next job gets the problem `later`, and is the last. The turn counts from the
-- second job, so that slow planning cannot use it up.
create or replace function rowbell.builder_loop_sql(changes text, clauses text) returns text
language sql stable
return rowbell.fill($sql$array(
  with recursive built (nth, change, bytes) as (
    select 0, null::rowbell.object_change, 0
    union all
    select b.nth + 1,
           case when (n.c).seq > (b.change).seq
                     and (b.bytes + pg_column_size(b.change) > rowbell.builder_room() or rowbell.timeout_is_used(0.5)
                          or clock_timestamp() > (select clock_timestamp() + rowbell.index_turn_length()))
                  then rowbell.object_change_of((n.c).plan, (n.c).seq, problem => 'later')
                when not (n.c).is_wanted or (n.c).problem is not null then n.c{clauses}
                else n.c end,
           b.bytes + coalesce(pg_column_size(b.change), 0)
      from built b cross join lateral (select (select {changes})[b.nth + 1] as c offset 0) n
     where (n.c).seq is not null and (b.change).problem is distinct from 'later')
  select b.change from built b where b.nth > 0 order by b.nth)$sql$,
  'clauses', clauses, 'changes', changes);

-- Checks a builder's types and their tables, and writes its statement. It returns the rows of build_batch.
-- alone: see builder_read_sql.
create or replace function rowbell.builder_sql(builder int, alone boolean) returns text
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  plans    constant rowbell.object_plan[] := rowbell.object_plans(builder);
  streams  constant boolean := exists (select from rowbell.streams t where t.state <> 'off');
  -- Others need a ticket for each call.
  is_known constant boolean := has_function_privilege('rowbell.builder_store'::regproc::oid, 'execute');
  plan     rowbell.object_plan;
  settings jsonb;
  lookups  text[];
  later    int[];   -- the types of the events that a change may have to undo
  changes  text;
  clause   text;
  clauses  text;
begin
  if ((plans[1]).declared).source ? 'track' then
    return format('select * from rowbell.track_jobs(%L, $1, $2)', plans[1]);
  end if;
  foreach plan in array plans loop
    lookups := lookups || case
      when plan.problem is null and ((plan.reading).scope_node is not null or rowbell.object_needs_search(plan))
        then format('rowbell.object_lookups(%L, $1, %L)', plan, streams) else 'null' end;
  end loop;
  changes := format('rowbell.%s(%L, $1, %L, array[%s]::jsonb[])',
                    case when is_known then 'builder_changes' else 'object_changes' end, plans, streams,
                    array_to_string(lookups, ', '));
  changes := format('rowbell.builder_long_values(%L, %s)', plans, changes);
  foreach plan in array plans loop
    continue when plan.problem is not null;
    settings := (plan.declared).settings;
    if streams and settings -> 'children' <> '[]' then
      changes := format('rowbell.object_streamed(%L, %s)', plan, changes);
    end if;
    if rowbell.object_reads_rows(plan.declared) then
      later := array(select unnest(w.type_ids) from unnest(plan.ways) w where w.if_left is not true)
               || rowbell.table_type_ids((plan.root).name)
               || rowbell.table_type_ids(rowbell.object_scope_table(plan.declared));
      changes := format('rowbell.%s(%L, (select * from rowbell.children_may_differ(%L, $1)), %s)',
                        case when is_known then 'builder_differ' else 'objects_differ' end, plan, later, changes);
    end if;
    clause := case when rowbell.object_reads_rows(plan.declared) then rowbell.builder_read_sql(plan, alone) end;
    if settings ? 'computed' then
      clause := format('rowbell.compute_change(%L, %s, (n.c).seq <= all ($1))', plan, coalesce(clause, 'n.c'));
    end if;
    clauses := concat(clauses, format('%s                when (n.c).plan = %s then ', chr(10), plan.place) || clause);
  end loop;
  if clauses <> '' then
    perform rowbell.builder_confirmed(plans, '{}');
    changes := rowbell.builder_loop_sql(changes, clauses);
  end if;
  if exists (select from unnest(plans) p where (p.declared).settings #> '{computed,tables}' <> '[]') then
    -- These are locked only while it computes. The call runs this statement again, without jobs.
    changes := format('case when $1 is not null then rowbell.builder_confirmed(%L, %s) end', plans, changes);
  end if;
  return format('select * from rowbell.%s(%L, $1, %s, pg_current_snapshot(), $2)',
                case when is_known then 'builder_store' else 'objects_store' end, plans, changes);
end $$;
