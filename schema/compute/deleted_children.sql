-- The event of a delete is built when the root's children are gone too, or have lost their link. A computed member that
-- looks for them would say that the root had none. So it is omitted, unless it is given their former rows.

-- Returns those of a member's tables that have no rows in this part of compute_input.rows.
create or replace function rowbell.compute_not_given(tables jsonb, rows jsonb) returns jsonb
language sql immutable
return to_jsonb(array(select t from jsonb_array_elements(tables) as t where (rows ? (t ->> 'name')) is not true));

-- Returns the computed members that read another table, and use the root's key, or other columns that a foreign key
-- refers to.
--   is_certain  foreign keys lead from such a table to these columns, so no child is left after a delete. The
--               application may delete other children, so an empty list of them is not believed either.
create or replace function rowbell.compute_child_members(settings jsonb, root rowbell.published, rows jsonb)
returns table (name text, is_certain boolean)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return query
    select m.name, linked.is_certain
      from jsonb_to_recordset(settings #> '{computed,members}') as m (name text, columns text[], tables jsonb)
     cross join rowbell.compute_not_given(m.tables, rows -> m.name) as read
     cross join lateral (   -- an expression need not name the scope
       select array(select rowbell.included_column(root, c) from unnest(m.columns) as c)
              || rowbell.column_to_read(root, root.scope) as columns) used
     cross join lateral (
       with recursive referred (relation, numbers) as (
         select part::oid, null::int2[] from jsonb_array_elements(read) as named
          cross join rowbell.table_tree(rowbell.compute_relation(named)) as part
         union
         select k.confrelid, k.confkey from referred r join pg_constraint k on k.conrelid = r.relation
          where k.contype = 'f' and (r.relation <> root.relation or r.numbers is null))
       select exists (
         select from referred r
          where r.relation = root.relation and r.numbers is not null and used.columns @> array(
                  select a.attname from pg_attribute a
                   where a.attrelid = r.relation and a.attnum = any (r.numbers))) as is_certain) linked
     where read <> '[]'
       and (linked.is_certain or used.columns::text[] @> rowbell.columns_to_read(root, root.key)::text[]);
end $$;

-- Returns the members that every delete of an untracked type omits.
create or replace function rowbell.delete_omits(declared rowbell.object_types) returns text[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return array(
    select m.name from rowbell.published_named(declared.source ->> 'from') root
     cross join rowbell.compute_child_members(declared.settings, root, (
       select jsonb_object_agg(k ->> 'name', rowbell.compute_given(declared.settings, k))
         from jsonb_array_elements(declared.settings #> '{computed,members}') as k)) m
     where m.is_certain and root.soft_delete is null);
end $$;
