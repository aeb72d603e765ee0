-- Derives the options include, net and watch of a document's tables from what its object types need (object_needs.sql).
-- watch also gets each column that an index, a condition or an object follows.
--
-- A table's step has the result as `derived`, and rowbell.derived_options keeps it, so that exports and types without
-- `columns` can leave it out. The CLI applies each table as a document of its own, without the types. So it passes the
-- result on, as the key `derived` of the entry.

-- Returns the publication that a table's entry asks for, or NULL if the entry is wrong, which its step reports.
create or replace function rowbell.plan_written(relation oid, given jsonb) returns rowbell.published
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return (select w from pg_class c cross join rowbell.publish_wanted(c, given) w where c.oid = plan_written.relation);
exception when data_exception then
  return null;
end $$;

-- Returns a type as it will be, with only the columns that its source names. `planned` has the tables of
-- the document. Returns NULL if the source is wrong, which the type's step reports.
create or replace function rowbell.plan_object_type(type text, source jsonb, planned rowbell.published[])
returns rowbell.object_types
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  declared rowbell.object_types := rowbell.object_type_named(type);
begin
  source := rowbell.type_source_checked(source);
  if declared.source is distinct from source then   -- otherwise it keeps its joins, whatever the foreign keys are now
    declared.source := source;
    declared.settings :=
      rowbell.object_settings(source, rowbell.published_planned(source ->> 'from', planned), planned);
  elsif declared.settings ? 'computed' then
    declared.settings := rowbell.object_settings_linked(
      source, declared.settings, rowbell.published_planned(source ->> 'from', planned), planned);
  end if;
  declared.settings := declared.settings || jsonb_build_object(
    'fields', coalesce(source -> 'columns', '[]') - '*',
    'planned', (select to_jsonb(p) || jsonb_build_object('relation', p.relation::oid)   -- for tenant_columns
                  from rowbell.published_planned(rowbell.object_scope_table(declared), planned) p));
  perform rowbell.object_row_condition(declared);   -- it may be no jsonpath
  return declared;
exception when data_exception then
  return null;
end $$;

-- Returns the publications that a document asks for, except those with schema_scope.
create or replace function rowbell.plan_publications(document jsonb, schemas name[]) returns rowbell.published[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return array(
    select distinct on (c.relation) rowbell.plan_written(c.relation, document -> 'tables' -> c.entry)
      from rowbell.plan_tables_chosen(document -> 'tables', schemas) c
     where c.problem is null and not document -> 'tables' -> c.entry @> '{"schema_scope": true}'
     order by c.relation, c.by_name desc);
end $$;

-- Returns a document's object types in that way. Of a wrong source it takes the right parts, so that no problem is
-- reported which only follows from another.
create or replace function rowbell.plan_object_types(document jsonb, schemas name[])
returns rowbell.object_types[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  planned rowbell.published[];
  entry   record;
  wanted  rowbell.object_types;
  types   rowbell.object_types[] := '{}'::rowbell.object_types[];
begin
  for entry in select e.key as type, rowbell.entry_source(e.value) as source from jsonb_each(document -> 'types') e
                where document ? 'tables' and e.value -> 'from' is not null loop
    planned := coalesce(planned, rowbell.plan_publications(document, schemas));
    wanted := rowbell.plan_object_type(entry.type, entry.source, planned);
    types := types || case when wanted.settings is not null then array[wanted] else array(
      select rowbell.plan_object_type(entry.type, p.part, planned) from rowbell.source_parts(entry.source) p) end;
  end loop;
  return types;
end $$;

-- Returns what a document does to a stored definition:
--   edits  it stays with its builder, and the document's types say what it needs
--   ends   it ends now, or has ended
--   waits  it goes on until the tracker that takes its place has begun
--   keeps  the document leaves it alone
create or replace function rowbell.plan_type_fate(declared rowbell.object_types, document jsonb, prune boolean)
returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  given constant jsonb := document -> 'types' -> (rowbell.object_head(declared)).name;
begin
  return case
    when declared.settings ? 'until_seq' then 'ends'
    when given is null and declared.file = document ->> 'name'
         and (prune or document -> 'had' ? ('type ' || (rowbell.object_head(declared)).name)) then 'ends'
    when given is null then   -- a follower gets the edits of its leader
      case when document #> array['types', declared.source ->> 'of', 'track'] <> 'false' then 'edits' else 'keeps' end
    when given ? 'of' then case when given -> 'of' = declared.source -> 'of' then 'edits' else 'waits' end
    when rowbell.entry_is_tracked(given) and not declared.source ? 'track' then 'waits'
    when given -> 'from' = declared.source -> 'from' and rowbell.entry_is_tracked(given) = (declared.source ? 'track')
      then 'edits'
    else 'ends' end;
end $$;

-- True if a type that ends, or has ended, still needs a table's options. A change that commits during the deploy has
-- its own values, but its tenant would be in doubt if its parent lost net. So a parent keeps that to the end.
create or replace function rowbell.ending_type_needs(declared rowbell.object_types, table_name text) returns boolean
language sql stable
return (declared).settings ? 'scope_node' and (declared).settings #>> '{joined,1,name}' = table_name
       and not (declared).source ? 'track'
    or rowbell.ended_type_has_work(jsonb_populate_record(
         null::rowbell.ended_types, to_jsonb(declared) || jsonb_build_object('until_seq', coalesce(
           ((declared).settings -> 'until_seq')::bigint, (select q.last_value from rowbell.events_seq_seq q)))));

-- Returns the step that prunes a table. It keeps the table instead while an ending type has changes to build from it,
-- unless another of the `steps` wants its name.
create or replace function rowbell.plan_table_pruned(step rowbell.plan_step, document jsonb, steps rowbell.plan_step[])
returns rowbell.plan_step
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  table_name constant text := (rowbell.published_of(step.relation)).name;
begin
  if not exists (select from unnest(steps) s where s.unique_name = table_name) and exists (
       select from rowbell.built_types() o
        where table_name = any (rowbell.object_tables(o))
          and case rowbell.plan_type_fate(o, document, prune => true)
                when 'ends' then rowbell.ending_type_needs(o, null) when 'waits' then true end) then
    return rowbell.plan_kept(step, 'an object type still has changes to build from it: a later prune removes it');
  end if;
  return step;
end $$;

-- Returns what others than the document's types still need of a table, as object_needs does: the types that the
-- document leaves alone, those that have changes left to build, and subscriptions.
create or replace function rowbell.plan_lasting_needs(was rowbell.published, document jsonb, prune boolean)
returns table (need text, name text)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return query
    select n.*
      from rowbell.built_types() o cross join rowbell.object_needs(o, was) n
     where case rowbell.plan_type_fate(o, document, prune)
             when 'ends' then rowbell.ending_type_needs(o, was.name) when 'edits' then false else true end
    union
    select 'net', null where rowbell.published_has_consumers(was)
    union
    select n.*
      from unnest(rowbell.published_subscribers(was)) as subscriber join rowbell.subscriptions s on s.id = subscriber
     cross join lateral (
       select 'value', unnest(rowbell.call_texts(s.settings, 'include') || s.condition_columns)
       union all
       select 'link', unnest(j.theirs) from rowbell.join_nodes(s.settings) j where j.name = was.name) n;
end $$;

-- Returns the column that a table must add to its watch for a need, or NULL. A table without watch watches all columns.
create or replace function rowbell.need_unwatched(written rowbell.published, need text, name text) returns text
language sql stable
return case when need <> 'watch' or (written).watch is null then null
            when rowbell.track_watch_problem(written, array[name]) is not null
              then rowbell.column_to_read(written, name) end;

-- Returns the indexes of a document and its subscriptions with a condition, as far as columns_followed reads them. A
-- wrong entry is left out, which its step reports.
create or replace function rowbell.plan_followers(document jsonb, schemas name[]) returns setof rowbell.subscriptions
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  planned rowbell.published[];
  entry   record;
  wanted  rowbell.subscriptions;
begin
  for entry in select e.key as name, e.value as given from jsonb_each(document -> 'subscriptions') e
                where e.value ->> 'kind' = 'index' or e.value ? 'condition' loop
    begin
      wanted.kind := entry.given ->> 'kind';
      wanted.types := rowbell.call_texts(entry.given, 'types');
      wanted.condition := rowbell.condition_check(entry.given ->> 'condition', wanted.types);
      wanted.settings := jsonb_strip_nulls(jsonb_build_object(
        'columns', rowbell.call_texts(entry.given, 'columns'),
        'kept_columns', (select s.settings -> 'kept_columns' from rowbell.subscriptions s
                          where s.name in (entry.name, entry.given ->> 'renamed_from') limit 1)));
      if rowbell.call_texts(entry.given, 'join') <> '{}' then
        planned := coalesce(planned, rowbell.plan_publications(document, schemas));
        wanted.settings := wanted.settings || jsonb_strip_nulls(jsonb_build_object('joined', (
          select rowbell.join_tree('add_index', rowbell.published_planned(t.name, planned),
                                   rowbell.call_texts(entry.given, 'join'), planned)
            from (select p.name from unnest(planned) p union select p.name from rowbell.published p) t
           where rowbell.index_covers(wanted.types, t.name) limit 1)));
      end if;
      return next wanted;
    exception when data_exception or syntax_error_or_access_rule_violation or program_limit_exceeded then
      null;
    end;
  end loop;
end $$;

-- Returns the columns of a table that a type reads, and that can change without an event. Neither need be stored.
create or replace function rowbell.object_unwatched(declared rowbell.object_types, publication rowbell.published)
returns setof name
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp as $$
declare
  root constant rowbell.published := case publication.name when declared.source ->> 'from' then publication end;
begin
  if declared.source ? 'track' then
    return query select rowbell.columns_unwatched(rowbell.track_reader(publication, array(
      select unnest(n.columns) from rowbell.join_nodes(declared.settings) n where n.name = publication.name
      union
      select rowbell.included_column(root, c)::text
        from unnest(rowbell.object_captured_columns(declared, root)) as c where root.name is not null
      union
      select unnest(coalesce(c.columns, rowbell.table_columns(c.relation)::text[]))
        from jsonb_array_elements(declared.settings #> '{computed,members}') as m
       cross join rowbell.compute_columns(m) c where c.relation = publication.relation
      except select null)), publication);
  elsif publication.name in (select rowbell.object_watched_tables(declared)) then
    return query select rowbell.columns_unwatched(rowbell.object_as_worker(declared, root), publication);
  end if;
end $$;

-- Returns each stored subscription and untracked type that follows a column which a table does not watch.
create or replace function rowbell.watch_needs(publication rowbell.published)
returns table (object text, name text, unwatched name)
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp set jit = off as $$
begin
  if publication.watch is null then
    return;
  end if;
  return query
    with alike as materialized (   -- there may be thousands of equal endpoints
      select array_agg(s.id) as ids from rowbell.subscriptions s
       where (s.kind = 'index' or s.condition is not null)
         and (rowbell.scope_of(publication.tenant::text) <> s.scope) is not true
       group by rowbell.reader_options(s), s.settings -> 'kept_columns', rowbell.condition_outline(s.condition))
    select 'subscription', s.name, c
      from alike a
     cross join rowbell.columns_unwatched((select k from rowbell.subscriptions k where k.id = a.ids[1]),
                                          publication) as c
     cross join lateral (select * from rowbell.subscriptions k where k.id = any (a.ids) offset 0) s
    union all
    select 'type', h.name, c
      from rowbell.object_types o cross join rowbell.object_unwatched(o, publication) as c
     cross join rowbell.object_head(o) h where not o.source ? 'track';
end $$;

-- Returns the columns that a table must add to its watch: for the document's types and subscriptions, and for the
-- stored ones that it leaves alone.
create or replace function rowbell.plan_unwatched(
  publication rowbell.published, types rowbell.object_types[], followers rowbell.subscriptions[], document jsonb,
  prune boolean)
returns setof name
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  declared rowbell.object_types;
begin
  foreach declared in array types loop
    if not declared.source ? 'columns' and declared.source ->> 'from' = publication.name then
      declared.settings := declared.settings || jsonb_build_object('fields', coalesce(publication.include, '{}'));
    end if;
    return query select rowbell.object_unwatched(declared, publication) where declared.settings is not null;
  end loop;
  return query select rowbell.columns_unwatched(f, publication) from unnest(followers) f;
  return query
    select w.unwatched from rowbell.watch_needs(publication) w
     where case w.object
       when 'type' then rowbell.plan_type_fate(rowbell.object_type_named(w.name), document, prune) = 'keeps'
       else (document -> 'subscriptions' ? w.name) is not true
            and not jsonb_path_exists(document, '$.subscriptions.*.renamed_from ? (@ == $name)',
                                      jsonb_build_object('name', w.name))
            and not exists (select from rowbell.managed m join rowbell.subscriptions s on s.id = m.subscription_id
                             where prune and s.name = w.name and m.file = document ->> 'name') end;
end $$;

-- Returns the options to derive for a table with the entry `given`. `types` is the result of plan_object_types, and
-- `followers` that of plan_followers.
create or replace function rowbell.plan_derived(
  relation oid, given jsonb, types rowbell.object_types[], followers rowbell.subscriptions[], document jsonb,
  prune boolean)
returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  was     constant rowbell.published := rowbell.published_of(relation);
  before  constant jsonb := rowbell.published_derived(was);
  written rowbell.published;
  columns text[];
  watch   text[];
  net     boolean;
begin
  if cardinality(types) = 0 and before = '{}' and not given ? 'watch' then
    return before;
  end if;
  written := rowbell.plan_written(relation, given);
  if (written.key <> '{}' and written.capture = 'rows') is not true then
    return '{}'::jsonb;
  elsif written.tenant is not null then   -- no type can read it
    types := '{}'::rowbell.object_types[];
  end if;
  select array_agg(c) filter (where c is not null), bool_or(n.need = 'net'),
         array_agg(distinct w collate "C" order by w collate "C") filter (where w is not null)
    into columns, net, watch
    from (select o.*, false from unnest(types) r cross join rowbell.object_needs(r, written) o
          union
          select l.*, true from rowbell.plan_lasting_needs(was, document, prune) l where before <> '{}')
      as n (need, name, only_keeps)
   cross join rowbell.need_lacked(written, n.need, n.name) as c
   cross join rowbell.need_unwatched(written, n.need, n.name) as w
   where not n.only_keeps or before -> 'include' ? c or before -> 'watch' ? w
      or n.need = 'net' and (before ? 'net' or written.net);
  if net and given ->> 'net' is distinct from 'false' and columns is null and written.include is null then
    columns := written.key[:1]::text[];   -- net changes need the values of one column
  end if;
  -- If net cannot be derived, the type's step asks for it.
  net := net and given ->> 'net' is null and (was.net or not rowbell.published_has_consumers(was));
  if written.watch is not null then
    select array_agg(distinct c collate "C" order by c collate "C") into watch
      from (select unnest(watch)
            union select rowbell.plan_unwatched(written, types, followers, document, prune)::text) as w (c);
  end if;
  return jsonb_strip_nulls(jsonb_build_object(
    'include', (select array_agg(distinct c collate "C" order by c collate "C") from unnest(columns) as c),
    'net', nullif(net, false), 'watch', watch));
end $$;

-- Notes which options of a published table are derived. NULL keeps the note.
create or replace function rowbell.derived_store(relation oid, derived jsonb) returns void
language plpgsql strict set search_path = pg_catalog, pg_temp as $$
declare
  publication constant rowbell.published := rowbell.published_of(relation);
begin
  if derived <> rowbell.published_derived(publication) then
    perform rowbell.derived_check(derived);
    insert into rowbell.derived_options values (publication.id, derived)
      on conflict (published_id) do update set options = excluded.options;
    perform rowbell.structure_note() where not rowbell.is_rehearsal();
  end if;
end $$;
