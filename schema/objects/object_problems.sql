-- Finds why an object type cannot work with its tables, and the line that mends it. builders/broken_types.sql gathers
-- these problems.

-- Returns why a table's events are no net changes with these columns, or NULL if they are.
create or replace function rowbell.object_table_problem(publication rowbell.published, columns text[]) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  lost     constant text := (
    select min(c) from unnest(columns) as c where rowbell.included_column(publication, c) is null);
  lacks    constant text[] := array(
    select unnest(columns) except select unnest(rowbell.included_names(publication)) order by 1);
  is_net   constant boolean := rowbell.published_is_net(publication);
  -- Net changes need the values of at least one column. A file that has the type derives one.
  included constant text[] := case
    when lacks <> '{}' then rowbell.published_include(rowbell.published_written(publication), false) || lacks
    when publication.include is null
         or not is_net and (rowbell.published_written(publication)).include is null and not rowbell.is_rehearsal()
      then publication.key::text[] end;
begin
  return case
    when publication.relation is null and exists (select from rowbell.published p
                                                   where p.name = publication.name and p.tenant is not null)
      then format('the tables named %s have schema_scope, which object events do not support', publication.name)
    when publication.relation is null
      then concat('no table is published as ', publication.name,
                  coalesce(rowbell.unpublished_advice(publication.name), ': rowbell table list shows the names'))
    when publication.key = '{}'
      then format('table %s has no key: add a primary key and run rowbell table set %1$s --unset key, '
                  'or publish it with unique columns as its key',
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

-- Words a message about rights, which are those of subscriptions too, for a type.
create or replace function rowbell.worded_for_type(message text) returns text
language sql immutable
return replace(replace(message, ', who owns the subscription,', ''), 'the subscription', 'the type');

-- Returns why the events of a root's parent do not show each change of its tenant, or NULL if they do.
create or replace function rowbell.object_parent_problem(declared rowbell.object_types) returns text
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
  return coalesce(rowbell.object_table_problem(parent, '{}'), case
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

-- Returns the problem if a table has lost a column of its key, its scope or its soft delete, or else NULL.
create or replace function rowbell.object_address_problem(publication rowbell.published) returns text
language sql stable
return (select format('table %s has no column %I, which is its key, scope or soft_delete: '
                      'publish it with the columns that it has now', (publication).relation, c)
          from unnest(rowbell.published_address(rowbell.published_to_read(publication))) as c
         where array_position(rowbell.table_columns((publication).relation), c::name) is null limit 1);

-- Returns why dispatchers with a login of their own refuse to read a type's tables, or NULL if they do not.
create or replace function rowbell.object_distrust(declared rowbell.object_types) returns text
language sql stable set search_path = pg_catalog, pg_temp
return (select min(rowbell.risk_text(r.what, r.owner))
          from jsonb_array_elements((declared).settings -> 'joined') as n
         cross join rowbell.table_risks((rowbell.published_named(n ->> 'name')).relation) r
         where not r.accepted
           and (jsonb_array_length((declared).settings -> 'joined') > 1 or (declared).source ? 'track'));

-- Returns the tables that a dispatcher reads for a type. The root's own values are captured, so a type that reads no
-- other rows needs only the parent that has its scope.
create or replace function rowbell.object_tables_read(declared rowbell.object_types) returns oid[]
language sql stable
return array(
  select distinct p.relation::oid from jsonb_array_elements(rowbell.object_tree((declared).settings) -> 'joined') as n
   cross join rowbell.published_named(n ->> 'name') p
   where n -> 'id' = (declared).settings -> 'scope_node' or (declared).source ? 'track'
      or rowbell.object_reads_rows(declared));

-- Warns that a type cannot work, if there is a problem. It names only a type that the caller may manage.
create or replace function rowbell.object_warn(caller name, type text, owner name, problem text) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if problem is not null then
    raise warning 'rowbell: % makes no events until this is fixed: %',
      case when rowbell.may_manage(caller, owner) then 'type ' || type else 'a type of another role' end, problem;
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
  -- As it is written: the stored one also has the values from before a migration (becomes_with_former).
  worker.condition := coalesce(rowbell.becomes_condition(declared.source), rowbell.object_condition(declared));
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

-- Returns what a type's tables can never give it, as rowbell.reader_problems does for that worker.
create or replace function rowbell.object_reader_problems(caller name, declared rowbell.object_types)
returns table (rule text, detail text, hint text)
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp as $$
begin
  if declared.source ? 'track' then   -- for it, these are problems
    return;
  end if;
  return query select * from rowbell.reader_problems(
    rowbell.object_as_worker(declared, rowbell.published_named(declared.source ->> 'from')),
    array(select rowbell.published_named(t) from rowbell.object_watched_tables(declared) as t), caller);
end $$;
