-- A copy remembers its *shape*: what it was read from. A copy of another shape is compared only by what both have in
-- common, so a deploy or a migration sends no update of every root. A shape is its sources, and an outline with:
--   leaves  for the jsonpath of each value, its top-level member and how it is spelled
--   key     the names and types of the root's key
--   rows    all else that decides which rows are read, and whose they are

-- Returns how JSON spells a column. The exact type would be too fine: from text to varchar, a change would be missed.
create or replace function rowbell.track_spelling(relation oid, column_name name, in_utc boolean) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return (select case when t.typcategory in ('S', 'E') or t.typname = 'uuid' then 'text'
                      when t.typcategory = 'N' then 'number' when t.typname = 'json' then 'jsonb'
                      when t.typname = 'timestamp' and in_utc then 'timestamptz' else t.typname::text end
                 || case when element is null then '' else '[]' end
            from pg_attribute a cross join rowbell.type_element(a.atttypid) as element
            join pg_type t on t.oid = rowbell.type_base(coalesce(element, a.atttypid))
           where a.attrelid = relation and a.attname = column_name);
end $$;

-- Returns the outline that a type's objects have today.
create or replace function rowbell.track_outline(declared rowbell.object_types, root rowbell.published) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  settings constant jsonb := declared.settings;
begin
  return jsonb_build_object(
    'leaves', (
      select coalesce(jsonb_object_agg((select '$' || string_agg('.' || to_jsonb(p)::text, '') from unnest(l.path) p),
                                       array[l.path[1], l.spelling]), '{}')
        from (select c.path, rowbell.track_spelling(c.relation, c.name, settings -> 'utc' #> c.path = 'true')
                from rowbell.object_columns(settings) c
              union all
              select array[m.name], concat_ws(' ', (
                       select string_agg(coalesce(k.name, k.token), ' ') from rowbell.compute_tokens(m.text) k),
                       declared.source ->> 'timestamps', array(
                       select rowbell.track_spelling(root.relation, rowbell.included_column(root, c), false)
                         from unnest(m.columns) as c))
                from jsonb_to_recordset(settings #> '{computed,members}') as m (name text, text text, columns text[])
               where m.name <> 'rowbell_where') as l (path, spelling)),
    'key', (select jsonb_object_agg(a.attname, format_type(a.atttypid, null)) from pg_attribute a
             where a.attrelid = root.relation and a.attname = any (rowbell.columns_to_read(root, root.key))),
    'rows', jsonb_build_array(declared.source #> '{track,where}', settings -> 'joined', array(
      select jsonb_build_array((j.source).key, (j.source).scope, (j.source).subscope, (j.source).soft_delete,
                               (j.source).watch)
        from rowbell.join_sources(root, settings) j)));
end $$;

-- HELPER for dispatcher, operator.
-- Returns the number of the shape that a plan reads.
create or replace function rowbell.track_shape(plan rowbell.object_plan) returns bigint
language sql immutable
return jsonb_hash_extended(jsonb_set((plan).outline, '{sources}', (plan).sources), 0);

-- Returns a stored shape, or NULL.
create or replace function rowbell.track_shape_stored(tracker int, number bigint) returns rowbell.tracked_shapes
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return (select s from rowbell.tracked_shapes s where s.subscription_id = tracker and s.shape = number limit 1);
end $$;

-- Returns the sources of a document that has values of today, and of a copy with the `former` sources.
create or replace function rowbell.track_sources(today jsonb, former jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return jsonb_set(today, '{tables}', today -> 'tables' || to_jsonb(array(
    select case when former -> 'catalog' = today -> 'catalog' then t else t || jsonb_build_object(
             -- After a restore, only the names are valid. 0 stands for what was dropped.
             'relation', coalesce(rowbell.compute_relation(t), 0),
             'columns', (select coalesce(jsonb_object_agg(c, coalesce(a.attnum, 0)), '{}')
                           from jsonb_object_keys(t -> 'columns') as c
                           left join pg_attribute a on a.attrelid = rowbell.compute_relation(t)
                                                   and a.attname = c::name)) end
      from jsonb_array_elements(former -> 'tables') as t
    except select jsonb_array_elements(today -> 'tables'))));
end $$;

-- Returns what may be sent of a copy, and the sources whose rights that has. A member with a leaf that the type no
-- longer has is left out. `changed` has the members in which `present` differs, or is NULL if there are none.
create or replace function rowbell.track_compare(
  plan rowbell.object_plan, copy rowbell.tracked_copies, present jsonb,
  out object jsonb, out sources jsonb, out changed text[])
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  former rowbell.tracked_shapes;
begin
  object := copy.object;
  sources := plan.sources;
  if copy.shape = rowbell.track_shape(plan) then
    select array_agg(m order by m collate "C") into changed from jsonb_object_keys(object || present) as m
     where object -> m is distinct from present -> m;
  elsif object is not null then
    former := rowbell.track_shape_stored(copy.subscription_id, copy.shape);
    sources := rowbell.track_sources(sources, former.sources);
    select coalesce(jsonb_object_agg(m.name, object -> m.name) filter (where m.is_kept and object ? m.name), '{}'),
           array_agg(m.name order by m.name collate "C") filter (where m.differs)
      into object, changed
      from (select l.value ->> 0 as name, bool_and(is_common) as is_kept,
                   bool_or(is_common and jsonb_path_query_array(object, l.key::jsonpath)
                                         <> jsonb_path_query_array(present, l.key::jsonpath)) as differs
              from jsonb_each(former.outline -> 'leaves') l
             cross join coalesce(plan.outline -> 'leaves' -> l.key = l.value, false) as is_common group by 1) m;
  end if;
end $$;
