-- Finds why an object type cannot work, and the line that mends it: for set_type_source, publish, builders and doctor.

-- Says how to set an option of a table: in the file that manages it, or else by a command.
create or replace function rowbell.table_option_advice(publication rowbell.published, entry text, flags text)
returns text
language sql stable
return case when rowbell.is_rehearsal()
                 or exists (select from rowbell.managed m where m.published_id = (publication).id)
            then format('in rowbell.yaml, give table %s `%s`', (publication).relation, entry)
            else format('run rowbell table set %s %s', (publication).relation, flags) end;

-- Returns why a table's events are no net changes with these columns, or NULL if they are.
create or replace function rowbell.object_table_fault(publication rowbell.published, columns text[]) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  lost     constant text := (
    select min(c) from unnest(columns) as c where rowbell.included_column(publication, c) is null);
  lacks    constant text[] := array(
    select unnest(columns) except select unnest(rowbell.included_names(publication)) order by 1);
  -- Net changes need the values of at least one column.
  included constant text[] := case
    when lacks <> '{}' then rowbell.published_include(rowbell.published_written(publication), false) || lacks
    when publication.include is null then publication.key::text[] end;
  is_net   constant boolean := rowbell.published_is_net(publication);
begin
  return case
    when publication.relation is null and exists (select from rowbell.published p
                                                   where p.name = publication.name and p.tenant is not null)
      then format('the tables named %s have schema_scope, which object events do not support', publication.name)
    when publication.relation is null
      then concat('no table is published as ', publication.name,
                  coalesce(rowbell.unpublished_advice(publication.name), ': rowbell table list shows the names'))
    when publication.key = '{}'
      then format('table %s has no key: add a primary key, or publish it with unique columns as its key',
                  publication.name)
    when publication.capture <> 'rows'
      then format('the events of table %s name no row: %s', publication.name,
                  rowbell.table_option_advice(publication, 'capture: rows', '--capture rows'))
    when lost is not null then rowbell.column_absence(publication.relation, lost)
    when included is not null or not is_net
      then format('table %s %s: %s', publication.name,
                  case when is_net then 'does not include ' || array_to_string(lacks, ', ')
                       when rowbell.published_has_consumers(publication)
                         then 'has no net changes. With them, the subscriptions of its row events get one event for '
                              'each row and transaction. If that suits them'
                       else 'has no net changes' end,
                  rowbell.table_option_advice(
                    publication,
                    concat_ws(', ', 'include: [' || array_to_string(included, ', ') || ']',
                              case when not is_net then 'net: true' end),
                    concat_ws(' ', '--include ' || array_to_string(included, ','),
                              case when not is_net then '--net' end))) end;
end $$;

-- Returns why a role may not read all that a type reads, or NULL if it may.
create or replace function rowbell.object_denied(role name, declared rowbell.object_types) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  root constant rowbell.published := rowbell.published_named(declared.source ->> 'from');
begin
  return rowbell.object_problem(coalesce(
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

-- Words a message about rights, which are those of subscriptions too, for a type.
create or replace function rowbell.object_problem(message text) returns text
language sql immutable
return replace(replace(message, ', who owns the subscription,', ''), 'the subscription', 'the type');

-- Returns the fault if a type that may leave by webhook has a private source or whole rows, or else NULL.
create or replace function rowbell.object_privacy_fault(declared rowbell.object_types) returns text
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

-- Returns why the events of a root's parent do not show each change of its tenant, or NULL if they do.
create or replace function rowbell.object_parent_fault(declared rowbell.object_types) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  node   record;
  parent rowbell.published;
begin
  select * into node from rowbell.join_nodes(declared.settings) n where n.id = (declared.settings -> 'scope_node')::int;
  if not found then
    return null;
  end if;
  parent := rowbell.published_named(node.name);
  return coalesce(rowbell.object_table_fault(parent, '{}'), case
    when (select p.scope is not null from rowbell.published p where p.name = declared.source ->> 'from' limit 1)
      then format('table %s has a scope of its own, so the type takes none', declared.source ->> 'from')
    when parent.soft_delete is not null
      then format('a soft-deleted row of table %s could change its tenant without an event: %s', parent.name,
                  rowbell.table_option_advice(parent, 'soft_delete: null', '--unset soft-delete'))
    when node.many or rowbell.columns_to_read(parent, node.theirs) <> rowbell.columns_to_read(parent, parent.key)
      then format('the scope must come from a parent: table %s does not refer to the key of %s',
                  declared.source ->> 'from', parent.name)
    when rowbell.included_column(parent, node.columns[1]) is null
      then rowbell.join_unreadable(node.id, parent, node.columns, declared.settings)
    when rowbell.column_to_read(parent, parent.scope) is distinct from rowbell.column_to_read(parent, node.columns[1])
      then format('%I is not the scope of table %s: %s', node.columns[1], parent.name,
                  rowbell.table_option_advice(parent, 'scope: ' || node.columns[1], '--scope ' || node.columns[1]))
    end);
end $$;

-- Returns the fault if a table has lost a column of its key, its scope or its soft delete, or else NULL.
create or replace function rowbell.object_address_fault(publication rowbell.published) returns text
language sql stable
return (select format('table %s has no column %I, which is its key, scope or soft_delete: '
                      'publish it with the columns that it has now', (publication).relation, c)
          from unnest(rowbell.published_address(rowbell.published_to_read(publication))) as c
         where array_position(rowbell.table_columns((publication).relation), c::name) is null limit 1);

-- Returns the reasons why a type cannot work, whatever the rights.
create or replace function rowbell.object_fault_list(declared rowbell.object_types) returns text[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  root   constant rowbell.published := rowbell.published_named(declared.source ->> 'from');
  needed constant text[] := rowbell.object_captured_columns(declared, root);
begin
  if root.relation is null then
    return array[rowbell.object_table_fault(root, '{}')];
  end if;
  return array_remove(case
    when declared.source ? 'track' then rowbell.track_faults(declared, root)
    else array(select rowbell.object_table_fault(root, array[c]) from unnest(needed) as c
                where rowbell.included_column(root, c) is null order by c)
         || array[rowbell.object_table_fault(root, needed), rowbell.object_parent_fault(declared)] end || array[
    rowbell.join_unusable(root, rowbell.object_settings_now(declared),
                          array(select m from rowbell.managed m where m.published_id is not null)),
    (select min(coalesce(rowbell.object_address_fault(j.source), rowbell.table_computes(j.source, j.reads)))
       from rowbell.join_sources(root, declared.settings) j),
    rowbell.object_privacy_fault(declared)] || array(select rowbell.compute_faults(declared, root)), null);
end $$;

-- Returns the first of these reasons, or NULL if the type can work.
create or replace function rowbell.object_fault(declared rowbell.object_types) returns text
language sql stable
return (rowbell.object_fault_list(declared))[1];

-- Returns the reasons to refuse a source. A stored `becomes` may keep a value that a migration has taken away, because
-- its other values still work.
create or replace function rowbell.object_source_faults(wanted rowbell.object_types) returns setof text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return query
    select format('a change has no member %s: write the root''s columns as $.new.NAME or $.old.NAME', m[1])
      from regexp_matches(wanted.source ->> 'condition', '(?:^|[ (])[$][.]"([^"]*)"', 'g') as m
     where m[1] <> all ('{table,key,op,version,old,new,changed,omitted,context,traceparent}'::text[]);
  return query select unnest(rowbell.object_fault_list(wanted));
  return query   -- that of a tracked type is about members, and a computed one can have a column's name
    select rowbell.becomes_faults(
             (wanted.source -> 'becomes')
               - array(select jsonb_object_keys(wanted.source -> 'compute') where wanted.source ? 'track'),
             rowbell.published_named(wanted.source ->> 'from'))
     where not exists (select from rowbell.object_types o
                        where o.type_id = wanted.type_id and o.source = wanted.source);
end $$;

-- Returns why dispatchers with a login of their own refuse to read a type's tables, or NULL if they do not.
create or replace function rowbell.object_distrust(declared rowbell.object_types) returns text
language sql stable set search_path = pg_catalog, pg_temp
return (select min(rowbell.risk_text(r.what, r.owner))
          from jsonb_array_elements((declared).settings -> 'joined') as n
         cross join rowbell.table_risks((rowbell.published_named(n ->> 'name')).relation) r
         where not r.accepted
           and (jsonb_array_length((declared).settings -> 'joined') > 1 or (declared).source ? 'track'));

-- Returns the tables that a dispatcher reads for a type. The root's own values are captured, so a type without joins
-- needs only the parent that has its scope. A delete has no joins, but live pages follow the children of any type.
create or replace function rowbell.object_tables_read(declared rowbell.object_types) returns oid[]
language sql stable
return array(
  select (rowbell.published_named(n ->> 'name')).relation::oid
    from jsonb_array_elements((declared).settings -> 'joined') as n
   where n -> 'id' = (declared).settings -> 'scope_node' or (declared).settings -> 'children' <> '[]'
      or (declared).source ? 'track' or n -> 'id' = '1' and (declared).settings #> '{computed,tables}' <> '[]'
      or (declared).source ? 'join' and (declared).source -> 'operations' is distinct from '["delete"]');

-- Returns the rights that a type lacks, those of its owner and those of the dispatchers, or NULL if it has all. The
-- statement of a builder names the root, so every type needs the root's schema.
create or replace function rowbell.object_missing_rights(declared rowbell.object_types) returns text
language sql stable
return nullif(concat_ws('; ', rowbell.object_owner_denied(declared), rowbell.object_distrust(declared),
                        rowbell.dispatchers_denied(rowbell.object_tables_read(declared),
                                                   (rowbell.published_named((declared).source ->> 'from')).relation)),
              '');

-- Returns the first reason of any kind why a stored type cannot work, or NULL.
create or replace function rowbell.object_any_fault(declared rowbell.object_types) returns text
language sql stable
return coalesce(rowbell.object_fault(declared), rowbell.compute_fault(declared),
                rowbell.object_missing_rights(declared));

-- Returns the types that cannot work, with the reason. With a table's name, it examines only the types that read it.
create or replace function rowbell.object_faults(table_name text default null)
returns table (type text, owner name, fault text)
language sql stable set search_path = pg_catalog, pg_temp
begin atomic
  select f.*
    from (select t.type, t.owner, rowbell.object_any_fault(o) as fault
            from rowbell.object_types o   -- a join may read the types of all tables
           cross join lateral (select * from rowbell.event_types y where y.id = o.type_id offset 0) t
           where table_name is null or table_name = any (rowbell.object_tables(o)) offset 0) f
   where f.fault is not null;
end;

-- Warns that a type cannot work, if there is a fault. It names only a type that the caller may manage.
create or replace function rowbell.object_warn(caller name, type text, owner name, fault text) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if fault is not null then
    raise warning 'rowbell: % makes no events until this is fixed: %',
      case when rowbell.may_manage(caller, owner) then 'type ' || type else 'a type of another role' end, fault;
  end if;
end $$;

-- Returns a worker that needs of the root's events what an untracked type needs. It is not stored.
create or replace function rowbell.object_as_worker(declared rowbell.object_types, root rowbell.published)
returns rowbell.subscriptions
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  worker rowbell.subscriptions;
begin
  worker.kind := 'worker';
  worker.owner := (rowbell.object_head(declared)).owner;
  worker.types := array(select root.name || '.' || op from unnest(rowbell.object_operations(declared)) as op);
  worker.condition := rowbell.object_condition(declared);
  worker.settings := declared.settings || jsonb_build_object('include', declared.settings -> 'fields', 'columns', array(
    select coalesce(rowbell.included_column(root, c)::text, c)
      from jsonb_array_elements_text(declared.settings -> 'fields'
                                     || coalesce(declared.settings #> '{computed,columns}', '[]')) as c));
  return worker;
end $$;

-- Returns the names of the tables of which an untracked type needs each change.
create or replace function rowbell.object_watched_tables(declared rowbell.object_types) returns setof text
language sql immutable
begin atomic
  select t from rowbell.object_followed_tables(declared) as t
   where t = (declared).source ->> 'from' or rowbell.object_follows_children(declared);
end;

-- Returns what a type's tables can never give it, as rowbell.subscription_flaws does for that worker.
create or replace function rowbell.object_type_flaws(caller name, declared rowbell.object_types)
returns table (problem text, detail text, hint text)
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp as $$
begin
  if declared.source ? 'track' then   -- for it, these are faults
    return;
  end if;
  return query select * from rowbell.subscription_flaws(
    rowbell.object_as_worker(declared, rowbell.published_named(declared.source ->> 'from')),
    array(select rowbell.published_named(t) from rowbell.object_watched_tables(declared) as t), caller);
end $$;

-- Warns of the types that a change of a table's publication has broken. It leaves out the `followers`, whose
-- sources apply changes next.
create or replace function rowbell.objects_warn(caller name, table_name text, followers jsonb default '[]')
returns void
language plpgsql stable strict set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.object_warn(caller, f.type, f.owner, f.fault) from rowbell.object_faults(table_name) f
    where not followers @> jsonb_build_array(jsonb_build_object('type', f.type)) order by f.type;
end $$;
