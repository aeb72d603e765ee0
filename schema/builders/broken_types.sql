-- Gathers why a type cannot work, from its tables, its expressions and its tracking: for set_type_source, publish,
-- builders and doctor.

-- Returns why a role may not read all that a type reads, or NULL if it may.
create or replace function rowbell.object_denied(role name, declared rowbell.object_types) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  root constant rowbell.published := rowbell.published_named(declared.source ->> 'from');
begin
  return rowbell.worded_for_type(coalesce(
    rowbell.documents_denied(role, root, rowbell.object_settings_now(declared)),
    (select min(rowbell.table_denied(role, rowbell.published_named(t), null))
       from unnest(rowbell.whole_tables(declared.settings)) as t),
    rowbell.compute_denied(role, jsonb_path_query_array(declared.settings, '$.computed.members.tables[*]')),
    rowbell.table_denied(role, root, array(select rowbell.included_column(root, c)::text
                                             from unnest(rowbell.object_captured_columns(declared, root)) as c))));
end $$;

-- Returns why a type's owner may not read all that the type reads, or NULL if it may.
create or replace function rowbell.object_owner_denied(declared rowbell.object_types) returns text
language sql stable
return rowbell.object_denied((rowbell.object_head(declared)).owner, declared);

-- Returns the problem if a type that may leave by webhook has a private source or whole rows, or else NULL.
create or replace function rowbell.object_privacy_problem(declared rowbell.object_types) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if rowbell.has_whole_rows(declared.settings)
     and (select t.webhook from rowbell.event_types t where t.id = declared.type_id) then
    return 'it may leave by webhook, but only a private type can follow whole rows: '
           'declare the type without webhook, or name the columns in place of *';
  end if;
  return (select format('it may leave by webhook, but table %s is private: declare the type without webhook, or %s',
                        p.name, rowbell.table_option_advice(rowbell.published_named(p.name), 'webhook: true',
                                                            '--webhook'))
            from rowbell.published p
           where p.name = any (rowbell.object_tables(declared))
             and not p.webhook and (select t.webhook from rowbell.event_types t where t.id = declared.type_id)
           limit 1);
end $$;

-- Returns the reasons why a type cannot work, whatever the rights.
create or replace function rowbell.object_problems(declared rowbell.object_types) returns text[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  root   constant rowbell.published := rowbell.published_named(declared.source ->> 'from');
  needed constant text[] := rowbell.object_captured_columns(declared, root);
begin
  if root.relation is null then
    return array[rowbell.object_table_problem(root, '{}')];
  end if;
  return array_remove(case
    when declared.source ? 'track' then rowbell.track_problems(declared, root)
    else array(select rowbell.object_table_problem(root, array[c]) from unnest(needed) as c
                where rowbell.included_column(root, c) is null order by c)
         || array[rowbell.object_table_problem(root, needed), rowbell.object_parent_problem(declared)] end || array[
    rowbell.join_unusable(root, rowbell.object_settings_now(declared),
                          array(select m from rowbell.managed m where m.published_id is not null)),
    (select min(coalesce(rowbell.object_address_problem(j.source), rowbell.table_computes(j.source, j.reads)))
       from rowbell.join_sources(root, declared.settings) j),
    rowbell.object_tenant_problem(declared), rowbell.object_privacy_problem(declared)]
    || array(select rowbell.compute_problems(declared, root)), null);
end $$;

-- Returns the first of these reasons, or NULL if the type can work.
create or replace function rowbell.object_problem(declared rowbell.object_types) returns text
language sql stable
return (rowbell.object_problems(declared))[1];

-- Returns the reasons to refuse a source. A stored `becomes` may keep a value that a migration has taken away, because
-- its other values still work.
create or replace function rowbell.object_source_problems(wanted rowbell.object_types) returns setof text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return query
    select format('a change has no field %s: write the root''s columns as $.new.NAME or $.old.NAME', m[1])
      from regexp_matches(wanted.source ->> 'condition', '(?:^|[ (])[$][.]"([^"]*)"', 'g') as m
     where m[1] <> all ('{table,key,op,version,old,new,changed,omitted,context,traceparent}'::text[]);
  return query select unnest(rowbell.object_problems(wanted));
  return query   -- that of a tracked type is about members, and a computed one can have a column's name
    select rowbell.becomes_problems(
             (wanted.source -> 'becomes')
               - array(select jsonb_object_keys(wanted.source -> 'compute') where wanted.source ? 'track'),
             rowbell.published_named(wanted.source ->> 'from'))
     where not exists (select from rowbell.object_types o
                        where o.type_id = wanted.type_id and o.source = wanted.source);
end $$;

-- Returns the rights that a type lacks, those of its owner and those of the dispatchers, or NULL if it has all. The
-- statement of a builder names the root, so every type needs the root's schema.
create or replace function rowbell.object_missing_rights(declared rowbell.object_types) returns text
language sql stable
return nullif(concat_ws('; ', rowbell.object_owner_denied(declared), rowbell.object_distrust(declared),
                        rowbell.dispatchers_denied(rowbell.object_tables_read(declared),
                                                   (rowbell.published_named((declared).source ->> 'from')).relation)),
              '');

-- Returns the first reason of any kind why a stored type cannot work, or NULL.
create or replace function rowbell.object_any_problem(declared rowbell.object_types) returns text
language sql stable
return coalesce(rowbell.object_problem(declared), rowbell.compute_function_problem(declared),
                rowbell.object_missing_rights(declared));

-- Returns the types that cannot work, with the reason. With a table's name, it examines only the types that read it.
create or replace function rowbell.broken_types(table_name text default null)
returns table (type text, owner name, problem text)
language sql stable set search_path = pg_catalog, pg_temp
begin atomic
  select f.*
    from (select t.type, t.owner, rowbell.object_any_problem(o) as problem
            from rowbell.object_types o   -- a join may read the types of all tables
           cross join lateral (select * from rowbell.event_types y where y.id = o.type_id offset 0) t
           where table_name is null or table_name = any (rowbell.object_tables(o)) offset 0) f
   where f.problem is not null;
end;

-- Warns of the types that a change of a table's publication has broken. It leaves out the `followers`, which a
-- file or a command examines at its end.
create or replace function rowbell.objects_warn(caller name, table_name text, followers jsonb default '[]')
returns void
language plpgsql stable strict set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.object_warn(caller, f.type, f.owner, f.problem) from rowbell.broken_types(table_name) f
    where not followers @> jsonb_build_array(jsonb_build_object('type', f.type))
    order by f.type;
end $$;

-- True if setting a type's source again would change its function, or could find other types of results.
create or replace function rowbell.compute_is_outdated(declared rowbell.object_types) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  root  constant rowbell.published := rowbell.published_named(declared.source ->> 'from');
  today rowbell.object_types := declared;
begin
  today.settings := rowbell.compute_settings(declared.source, root, declared.settings);
  today.settings := case when declared.source ? 'track' then today.settings
                         else rowbell.compute_linked(today.settings, root, '{}') end;
  today.settings := jsonb_set(today.settings, '{computed,function}', declared.settings #> '{computed,function}');
  return rowbell.compute_function(declared) is null or rowbell.compute_named(today) <> declared.settings;
end $$;

-- Returns how a migration has broken the expressions of a type that has no compute_function_problem, or NULL. Like a
-- plan, it examines only a type that is outdated. A plan parses with its caller's rights, which Rowbell's owner must
-- not do, so this lets the type's function do it.
create or replace function rowbell.compute_breakage(declared rowbell.object_types) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  computed constant jsonb := declared.settings -> 'computed';
begin
  if computed is null or declared.source ? 'of' or not rowbell.compute_is_outdated(declared) then
    return null;
  elsif not has_schema_privilege(computed ->> 'schema', 'usage') then   -- it cannot call the function
    return (select min(format('%s: column %I of table %I.%I is gone or has another type', rowbell.compute_label(
                                m ->> 'name'), c.key, t ->> 'schema', t ->> 'name'))
              from jsonb_array_elements(computed -> 'members') as m cross join jsonb_array_elements(m -> 'tables') as t
             cross join jsonb_each_text(t -> 'types') c
             where not exists (select from pg_attribute a
                                where a.attrelid = rowbell.compute_relation(t) and a.attname = c.key::name
                                  and format_type(a.atttypid, null) = c.value));
  end if;
  return (select min(rowbell.compute_trial(computed, m ->> 'name'))
            from jsonb_array_elements(computed -> 'members') as m);
exception when object_in_use then   -- the migration is still running
  return null;
end $$;
