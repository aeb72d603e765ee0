-- Writes the function that computes the members of a type. It is SECURITY DEFINER and belongs to the type's owner. Its
-- body is a text, so no table depends on it. It stands in the root's schema, because only Rowbell's owner may own
-- something in Rowbell's. Its name is a digest, so a type that has ended keeps its own.
--
-- settings.computed describes it:
--   schema, function  where it is
--   members           the results of compute_parse, each with its `name`
--   owner             of the function, if the type has been taken over since (builders/type_takeover.sql)
--   columns, tables   what all members read
--   joined            see rewind/compute_rows.sql
--   types             of these columns; with those in `tables`, they tell apply that it must examine the members again

-- Returns the settings of a source with `computed`, if it has compute or a where. The function has no name yet.
create or replace function rowbell.compute_settings(source jsonb, root rowbell.published, settings jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  scoped  constant text := settings -> 'joined' -> (coalesce((settings -> 'scope_node')::int, 1) - 1) ->> 'name';
  home    name;
  members jsonb;
  columns text[];
begin
  if not source ? 'compute' and source #> '{track,where}' is null then
    return settings;
  end if;
  select n.nspname into home from pg_class c join pg_namespace n on n.oid = c.relnamespace where c.oid = root.relation;
  select jsonb_agg(rowbell.compute_parse(m.value, home, scoped) || jsonb_build_object('name', m.key)) into members
    from jsonb_each_text(source -> 'compute') m;
  if source #> '{track,where}' is not null then   -- it comes first, because the others may fail without it
    members := rowbell.compute_parse(format(e'(%s\n) is true', source #>> '{track,where}'), home, scoped)
               || '{"name": "rowbell_where"}' || coalesce(members, '[]');
  end if;
  columns := rowbell.index_distinct_keys(array(select jsonb_path_query(members, '$.columns[*]') #>> '{}'));
  return settings || jsonb_build_object('computed', jsonb_build_object(
    'schema', home, 'members', members, 'columns', columns,
    'types', array(select (select format_type(a.atttypid, null) from pg_attribute a
                            where a.attrelid = root.relation and a.attname = rowbell.included_column(root, c))
                     from unnest(columns) as c),
    'tables', array(select distinct t - 'types' from jsonb_path_query(members, '$.tables[*]') as t order by 1)));
end $$;

-- Writes the WITH query that stands for a table. If the table has a scope, it has only the rows of the event's tenant.
-- Rows without a tenant are for a root without one, and `with_shared`.
--
-- That test must run before the expression's conditions, which could fail on another tenant's value. A fence would keep
-- them from their indexes. PostgreSQL sorts a scan's conditions by cost, and in a tie the inner one stays first. So the
-- test calls only one function, and compares by a subscript, which counts as free.
create or replace function rowbell.compute_table_query(named jsonb) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return concat(format('select * from %I.%I', named ->> 'schema', named ->> 'name'),
                case when named ? 'scope' then format(
    ' where (select jsonb_build_object(($1).scope, 1) || case when ($1).scope = '''' or ($1).with_shared '
    'then ''{"": 1, "*": 1}'' else ''{}''::jsonb end)[%s] is not null',
    -- The text is that of capture_text_sql. Only these types have a cast that differs from their output.
    format(case when exists (select from pg_attribute a
                              where a.attrelid = rowbell.compute_relation(named) and a.attname = named ->> 'scope'
                                and a.atttypid = any ('{bool,bpchar,inet}'::regtype[]))
                then 'coalesce(%I::text, '''')' else 'concat(%I)' end, named ->> 'scope')) end);
end $$;

-- Writes the query for one member's value. A probe has the same names and types, but names no table in a FROM clause.
-- The rows of the `given` tables come from the input.
create or replace function rowbell.compute_query_sql(
  member jsonb, root rowbell.published, is_probe boolean, given text[] default null)
returns text
language plpgsql stable set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  tables constant text := (
    select string_agg(format('%I as not materialized (%s)', t ->> 'name', case
             when is_probe then format('select (null::%I.%I).*', t ->> 'schema', t ->> 'name')
             when t ->> 'name' = any (given) then format(
               'select * from jsonb_populate_recordset(row((null::%1$I.%2$I).*)::%1$I.%2$I, ($1).rows -> %3$L -> %2$L)',
               t ->> 'schema', t ->> 'name', member ->> 'name')
             else rowbell.compute_table_query(t) end), e',\n')
      from jsonb_array_elements(member -> 'tables') as t);
  -- The columns have the types that the table has when the query is planned. A row of NULLs as the base keeps the
  -- NOT NULL domains of other columns from failing. jsonb_populate_record takes JSON's null for NULL, so the input
  -- says which of them are values.
  sides  constant text := (
    select string_agg(format('(select %s from %s as r) as %s', c.list, case
             when is_probe then format('(select (null::%s).*)', root.relation)
             else format('jsonb_populate_record(row((null::%1$s).*)::%1$s, '
                         'case when ($1).%2$s is not null then %3$s end)',
                         root.relation, side, rowbell.json_object_sql(c.pairs)) end, side), e',\n')
      from unnest('{new,old}'::text[]) as side cross join lateral (
        select string_agg(format(case
                 when not is_probe and rowbell.column_is_json(root.relation, present)
                   then 'case when ($1).%3$s -> %2$L = ''null'' and ($1).%3$s -> ''rowbell_not_null'' ? %2$L '
                        'then ''null'' else r.%1$I end as %2$I'
                 else 'r.%I as %I' end, present, field, side), ', ') as list,
               array_agg(format('%L, ($1).%s -> %L', present, side, field)) as pairs
          from jsonb_array_elements_text(member -> 'columns') as field
         cross join coalesce(rowbell.included_column(root, field), field) as present) c
     where c.list is not null);
begin
  -- The table's number makes PostgreSQL parse the query again after each change of that table.
  return concat('with ' || tables || e'\n', 'select (', member ->> 'text', e') as value\n', 'from ' || sides,
                format(' where %L::regclass is not null', root.relation));
end $$;

-- Returns the tables of a member that can get the rows of an earlier commit.
create or replace function rowbell.compute_given(settings jsonb, member jsonb) returns text[]
language sql immutable
return array(select distinct n."table"
               from jsonb_to_recordset(settings #> '{computed,joined}') as n (member text, "table" text)
              where n.member = compute_given.member ->> 'name' and n."table" is not null order by 1);

-- Returns the name of the function with this body.
create or replace function rowbell.compute_name(body text) returns text
language sql stable
return 'rowbell_compute_' || left(encode(sha256(convert_to(body, 'UTF8')), 'hex'), 32);

-- Writes the body of a type's function. It returns the wanted members as an object. Its errors name the member as their
-- column.
create or replace function rowbell.compute_body(declared rowbell.object_types) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  root    constant rowbell.published := rowbell.published_named(declared.source ->> 'from');
  members constant jsonb := declared.settings #> '{computed,members}';
  moved   constant text := e'-- The type has had another owner.\n';
  body    text;
begin
  body := rowbell.fill($body$
-- Rowbell computes members of the type {type} with this function. Change the type, and not the function.
#variable_conflict use_column
declare
  rowbell_member text;
  rowbell_object jsonb := '{}';
begin
  perform rowbell.compute_admit({tables}, $2);
  foreach rowbell_member in array ($1).members loop
    case{members}
    end case;{filter}
  end loop;
  return rowbell_object;
exception when others or query_canceled or assert_failure then
  raise exception using errcode = sqlstate, message = sqlerrm, column = coalesce(rowbell_member, '');
end
$body$,
    'type', (rowbell.object_head(declared)).name,
    'filter', case when declared.source #> '{track,where}' is not null
                   then e'\n    exit when rowbell_object -> ''rowbell_where'' = ''false'';' end,
    'tables', quote_literal(to_jsonb(array(
      select t - '{types,scope}'::text[] from jsonb_path_query(members, '$.tables[*]') as t))),
    'members', (select string_agg(format(
      e'\n    when rowbell_member = %L%s then\n'
       '      rowbell_object := rowbell_object || jsonb_build_object(rowbell_member, (select %s from (\n'
       '%s offset 0) as q));',
      m ->> 'name', case when given is not null then ' and ($1).rows ? rowbell_member' end,
      case when declared.source ->> 'timestamps' = 'utc'
           then 'case pg_typeof(q.value) when ''timestamp''::regtype then to_jsonb(q.value::text::timestamptz) '
                'else to_jsonb(q.value) end' else 'q.value' end,
      rowbell.compute_query_sql(m, root, false, given)), '' order by m.nth, given is null)
        from jsonb_array_elements(members) with ordinality as m (m, nth) cross join lateral (
          select null union select nullif(rowbell.compute_given(declared.settings, m), '{}')) as g (given)));
  -- A former owner's function may have the name of this body, and the present owner could not replace it.
  return case when declared.settings #>> '{computed,function}' = rowbell.compute_name(body || moved) or exists (
                     select from pg_proc f join pg_namespace n on n.oid = f.pronamespace
                      where f.proname = rowbell.compute_name(body)::name
                        and n.nspname = declared.settings #>> '{computed,schema}'
                        and not rowbell.acts_as((rowbell.object_head(declared)).owner, pg_get_userbyid(f.proowner)))
              then body || moved else body end;
end $$;

-- Returns a type's settings with the name of the function that it needs today.
create or replace function rowbell.compute_named(declared rowbell.object_types) returns jsonb
language sql stable
return case when not (declared).settings ? 'computed' then (declared).settings else jsonb_set(
  (declared).settings, '{computed,function}', to_jsonb(rowbell.compute_name(rowbell.compute_body(declared)))) end;

-- Returns the settings of such a function. Its search_path has no schema in which another role could put a function.
-- It waits for no lock, so it cannot be part of a deadlock.
create or replace function rowbell.compute_config() returns text[]
language sql immutable
return array['search_path=pg_catalog, pg_temp', 'standard_conforming_strings=on', 'row_security=off', 'lock_timeout=1',
             'enable_bitmapscan=on', 'max_parallel_workers_per_gather=0'];

-- Returns a type's function, or NULL unless it is exactly as it was made.
create or replace function rowbell.compute_function(declared rowbell.object_types) returns oid
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return (select f.oid from pg_proc f join pg_namespace n on n.oid = f.pronamespace
           where f.proname = (declared.settings #>> '{computed,function}')::name
             and n.nspname = declared.settings #>> '{computed,schema}'
             and oidvectortypes(f.proargtypes) = 'rowbell.compute_input, text'
             and f.proname = rowbell.compute_name(f.prosrc) and f.prosecdef and f.provolatile = 's'
             and f.proconfig = rowbell.compute_config()
             and pg_get_userbyid(f.proowner) in ((rowbell.object_head(declared)).owner,
                                                 declared.settings #>> '{computed,owner}'));
end $$;

-- Returns the argument of compute_install for a type whose source has just been set, or NULL if there is nothing to do.
--   unused   the caller's functions that no type needs any more
--   probes   the query of each member, for compute_examine
--   create   the statement that makes the `function`
create or replace function rowbell.compute_work(caller name, declared rowbell.object_types) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  computed  constant jsonb := declared.settings -> 'computed';
  signature text;
  work      constant jsonb := (
    select jsonb_build_object('unused', jsonb_agg(f.oid::regprocedure)) from pg_proc f
     where f.proname like 'rowbell!_compute!_%' escape '!' and f.proargtypes[0] = 'rowbell.compute_input'::regtype
       and pg_has_role(caller, f.proowner, 'usage') and has_schema_privilege(caller, f.pronamespace, 'usage')
       and not exists (select from rowbell.built_types() o where o.settings #>> '{computed,function}' = f.proname)
    having count(*) > 0);
begin
  if computed is null or declared.source ? 'of' then
    return work;
  end if;
  signature := format('%I.%I(rowbell.compute_input, text)', computed ->> 'schema', computed ->> 'function');
  return coalesce(work, '{}') || jsonb_build_object(
    'schema', computed -> 'schema', 'function', signature, 'owner', (rowbell.object_head(declared)).owner,
    'timestamps', declared.source -> 'timestamps',
    'probes', (select jsonb_object_agg(m ->> 'name', rowbell.compute_query_sql(
                        m, rowbell.published_named(declared.source ->> 'from'), is_probe => true))
                 from jsonb_array_elements(computed -> 'members') as m),
    'create', format('create or replace function %s returns jsonb language plpgsql stable security definer '
                     'set %s as %L',
                     signature, array_to_string(rowbell.compute_config(), ' set '), rowbell.compute_body(declared)));
end $$;
