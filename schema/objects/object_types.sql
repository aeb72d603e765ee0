-- What an object type reads. Its `settings` are those of an index with joins (index/join_read.sql), and also have:
--   fields       the root's columns, by the names of its option include
--   children     the nodes whose changes are changes of the root: each table on the way refers to the one before it
--   scope_node   the node of the parent that has the scope. It is always 2, and is no part of a document.
--   becomes      the whole condition of a source with that key
--   utc          the members that get a time zone (object_times.sql)
--   whole_scope  true: a row's scope is read with its subscope
--   computed     see compute_function.sql
--   until_seq    the last change of a type that has ended
-- The reader of a plan may have these too:
--   links        the root's captured columns that joins follow. A document has their present values in rowbell_links.
--   inputs       the root's columns that computed members read. A document has them in rowbell_inputs.
--   only         the one member to read
--   links_given  true: the query's third parameter has the values of `links`

-- HELPER for dispatcher, operator.
-- Returns the types that builders work for, with those that have ended (ended_types.sql). The planner inlines it.
create or replace function rowbell.built_types() returns setof rowbell.object_types
language sql stable
begin atomic
  select * from rowbell.object_types
  union all
  select d.type_id, d.subscription_id, d.source, d.settings || jsonb_build_object('until_seq', d.until_seq),
         d.after_seq, d.doubts_until, null from rowbell.ended_types d;
end;

-- HELPER for dispatcher, operator.
-- True if a change lies between the beginning and the end of a type.
create or replace function rowbell.object_spans(declared rowbell.object_types, seq bigint) returns boolean
language sql immutable
return seq > (declared).after_seq and (seq > ((declared).settings -> 'until_seq')::bigint) is not true;

-- HELPER for dispatcher, operator.
-- Returns the subscription as which a type reads rows and values. It is never stored.
create or replace function rowbell.object_reader(declared rowbell.object_types) returns rowbell.subscriptions
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  reader rowbell.subscriptions;
begin
  select t.type, t.owner into reader.name, reader.owner from rowbell.event_types t where t.id = declared.type_id;
  reader.id := declared.subscription_id;
  reader.kind := 'index';
  reader.types := array[(declared.source ->> 'from') || '.*'];
  reader.condition := coalesce(declared.settings ->> 'becomes', declared.source ->> 'condition')::jsonpath;
  -- The table may have given a field to another column since.
  reader.settings := declared.settings || jsonb_build_object('include', declared.settings -> 'fields', 'columns', array(
    select coalesce((select p.sources[array_position(p.include::text[], field)]::text from rowbell.published p
                      where p.name = declared.source ->> 'from' and p.tenant is null), field)
      from jsonb_array_elements_text(declared.settings -> 'fields') as field));
  return reader;
end $$;

-- HELPER for dispatcher, operator.
-- True if a type has events for this operation of its root.
create or replace function rowbell.object_takes(declared rowbell.object_types, op text) returns boolean
language sql immutable
return coalesce((declared).source -> 'operations' ? op, true) and not (op = 'delete' and (declared).source ? 'becomes');

-- HELPER for operator.
-- Returns these operations.
create or replace function rowbell.object_operations(declared rowbell.object_types) returns text[]
language sql immutable
return array(select op from unnest('{create,update,delete}'::text[]) as op where rowbell.object_takes(declared, op));

-- HELPER for dispatcher, operator.
-- True if a change of a child alone makes an event of this type.
create or replace function rowbell.object_follows_children(declared rowbell.object_types) returns boolean
language sql immutable
return not (declared).source ?| '{condition,becomes}' and rowbell.object_takes(declared, 'update');

-- HELPER for dispatcher, operator.
-- Makes a change from the members that are known.
create or replace function rowbell.object_change_of(
  plan int, seq bigint, key text default null, op text default 'update', scope text default null,
  of_child boolean default false, is_wanted boolean default true, problem text default null)
returns rowbell.object_change
language sql immutable
return row(seq, key, op, scope, of_child, is_wanted, null, problem, plan,
           null, null, null, null)::rowbell.object_change;

-- Returns the object type of this name, or NULL.
create or replace function rowbell.object_type_named(type_name text) returns rowbell.object_types
language sql stable
return (select o from rowbell.object_types o join rowbell.event_types t on t.id = o.type_id where t.type = type_name);

-- HELPER for dispatcher, operator.
-- Returns the names of all tables that a type reads.
create or replace function rowbell.object_tables(declared rowbell.object_types) returns text[]
language sql stable
return array(select node ->> 'name' from jsonb_array_elements((declared).settings -> 'joined') as node)
       || case when (declared).source ? 'compute' then rowbell.compute_published((declared).settings) end;

-- Returns the names of the tables whose changes a type needs: its root, and the root's children.
create or replace function rowbell.object_followed_tables(declared rowbell.object_types) returns setof text
language sql immutable
begin atomic
  select (declared).source ->> 'from'
  union
  select n.name from rowbell.join_nodes((declared).settings) n
   where (declared).settings -> 'children' @> to_jsonb(n.id);
end;

-- Returns the events of a published table among the jobs of a type's builder, also those under a former name.
create or replace function rowbell.object_causes(declared rowbell.object_types, published_id int, seqs bigint[])
returns setof rowbell.events
language sql stable
begin atomic
  -- `offset 0` keeps this one lookup for each job (docs/internals/decisions/0006-plans.md).
  select e.* from unnest(seqs) as job cross join lateral (select * from rowbell.events x where x.seq = job offset 0) e
   where rowbell.object_spans(declared, e.seq) and (declared).subscription_id = any (e.fanout)
     and (select t.published_id from rowbell.event_types t where t.id = e.type_id) = object_causes.published_id;
end;

-- Returns the members of a whole object: the root's fields, and then the joins.
create or replace function rowbell.object_members(settings jsonb) returns text[]
language sql immutable
return array(select jsonb_array_elements_text(settings -> 'fields')
             union all
             select n.field from rowbell.join_nodes(settings) n where n.parent = 1 and n.field <> 'rowbell_scope');

-- Returns the columns of the root that its joins follow, except those of its address, which no update changes.
create or replace function rowbell.object_root_links(declared rowbell.object_types, root rowbell.published)
returns table (field text, name text, is_captured boolean)
language sql stable
begin atomic
  select n.field, c, exists (select from unnest((root).include) as f where rowbell.included_column(root, f) = present)
    from rowbell.join_nodes((declared).settings) n
   cross join unnest(n.ours) as c cross join rowbell.column_to_read(root, c) as present
   where n.parent = 1 and n.field <> 'rowbell_scope'
     and present <> all (rowbell.columns_to_read(root, rowbell.published_address(root)));
end;
