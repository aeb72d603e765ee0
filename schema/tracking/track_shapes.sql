-- A copy remembers its *shape*: what it was read from. A copy of another shape is compared only by what both have in
-- common, so a deploy or a migration sends no update of every root. A shape is its sources, and an outline with:
--   leaves  for the jsonpath of each value, its top-level member and how it is spelled
--   key     the names and types of the root's key
--   rows    all else that decides which rows are read, and whose they are
--   calls   a digest of the application's functions that its expressions call, if there are any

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
        from rowbell.join_sources(root, settings) j)))
    || jsonb_strip_nulls(jsonb_build_object('calls', rowbell.compute_calls_digest(settings)));
end $$;

-- INTERNAL for dispatcher, operator.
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

-- Returns the members that a plan still has, but no longer reads or spells as a former outline did. Its whole rows
-- count as the member *, which is redefined by each change of the rows that are read.
create or replace function rowbell.track_redefined(plan rowbell.object_plan, former jsonb) returns text[]
language sql immutable
return array(select distinct l.value ->> 0 from jsonb_each(former -> 'leaves') l
              where l.value ->> 0 = any ((plan).members)
                and (plan).outline -> 'leaves' -> l.key is distinct from l.value
             union all
             select '*'
              where rowbell.has_whole_rows(((plan).declared).settings)
                and former -> 'rows' <> (plan).outline -> 'rows');

-- True if the whole rows of a root differ from those of its copy. `cause` is as in track_compare.
create or replace function rowbell.track_rows_differ(
  plan rowbell.object_plan, copy rowbell.tracked_copies, digest bytea, cause text)
returns boolean
language sql stable
return case when digest is null or digest = (copy).digest then false
            when (copy).shape = rowbell.track_shape(plan) or cause is not null then true
            else '*' <> all (rowbell.track_redefined(
                   plan, (rowbell.track_shape_stored((copy).subscription_id, (copy).shape)).outline)) end;

-- Returns the tables of a former shape that these members of a copy were read from. Its sources have the root's
-- columns, then each node of its joins (documents/join_read.sql), and then the tables of its expressions.
create or replace function rowbell.track_tables_carried(
  plan rowbell.object_plan, former rowbell.tracked_shapes, members text[])
returns setof jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  tree     constant jsonb := jsonb_build_object('joined', former.outline #> '{rows,1}');
  computed constant jsonb := jsonb_path_query_array(   -- a member that is carried has the same expression today
    (plan.declared).settings, '$.computed.members[*] ? (@.name == $names[*])', jsonb_build_object('names', members));
  joins    constant text[] := array(select n.field from rowbell.join_nodes(tree) n where n.parent = 1);
begin
  return query
    with recursive nodes (id, links) as (
      select n.id, n.ours from rowbell.join_nodes(tree) n where n.parent = 1 and n.field = any (members)
      union all
      select n.id, null from nodes b join rowbell.join_nodes(tree) n on n.parent = b.id)
    -- Sources have the names of columns, which need not be those of their members. Then all columns count.
    select case when t.node > 1 or not t.source -> 'columns' ?& root.needs then t.source
                else jsonb_set(t.source, '{columns}', (
                  select coalesce(jsonb_object_agg(c.key, c.value), '{}') from jsonb_each(t.source -> 'columns') c
                   where c.key = any (root.needs) or former.outline -> 'key' ? c.key)) end
      from (select e.source, e.place - 1 as node
              from jsonb_array_elements(former.sources -> 'tables') with ordinality as e (source, place)) t
     cross join lateral (
       select case t.node when 1 then array(select unnest(n.links) from nodes n) else array(
         (select unnest(members) except select unnest(joins)
          except select jsonb_path_query(computed, '$.name') #>> '{}')
         union select jsonb_path_query(computed, '$.columns[*]') #>> '{}') end) as root (needs)
     where t.node <= 1 or t.node in (select n.id from nodes n)
        or t.node > jsonb_array_length(tree -> 'joined')
           and jsonb_path_query_array(computed, '$.tables[*]')
               @> jsonb_build_array(t.source - '{relation,columns}'::text[]);
end $$;

-- Returns the sources of a document that has values of today, and these members of a copy with a former shape.
create or replace function rowbell.track_sources(
  plan rowbell.object_plan, former rowbell.tracked_shapes, members text[])
returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  today constant jsonb := plan.sources;
begin
  return jsonb_set(today, '{tables}', today -> 'tables' || to_jsonb(array(
    select case when former.sources -> 'catalog' = today -> 'catalog' then t else t || jsonb_build_object(
             -- After a restore, only the names are valid. 0 stands for what was dropped.
             'relation', coalesce(rowbell.compute_relation(t), 0),
             'columns', (select coalesce(jsonb_object_agg(c, coalesce(a.attnum, 0)), '{}')
                           from jsonb_object_keys(t -> 'columns') as c
                           left join pg_attribute a on a.attrelid = rowbell.compute_relation(t)
                                                   and a.attname = c::name)) end
      from rowbell.track_tables_carried(plan, former, members) as t
     where not today -> 'tables' @> jsonb_build_array(t) or former.sources -> 'catalog' <> today -> 'catalog'
    except select jsonb_array_elements(today -> 'tables'))));
end $$;

-- Returns the value at this jsonpath in the form in which it is compared. A list through a join table is sorted, since
-- its order is only that of the links. With `leaves`, joined rows have only these.
--   node  of the joins, whose row has that value
create or replace function rowbell.track_form(value jsonb, path text, settings jsonb, node int, leaves text[])
returns jsonb
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
declare
  joined record;
begin
  select n.through, coalesce(target.id, n.id) as id into joined
    from rowbell.join_nodes(settings) n left join rowbell.join_nodes(settings) target
      on n.through and target.parent = n.id
   where n.parent = node and rowbell.object_sends(settings, node, n.field)
     and right(path, length(to_jsonb(n.field)::text) + 1) = '.' || to_jsonb(n.field)::text;
  if not found or path = any (leaves) then
    return value;
  end if;
  return (
    select jsonb_agg(r.form order by case when joined.through then r.form end, r.place)
      from (select i.place, (
              select jsonb_object_agg(m.key, rowbell.track_form(m.value, below, settings, joined.id, leaves))
                from jsonb_each(i.item) m cross join concat(path, '.', to_jsonb(m.key)) as below
               where leaves is null
                  or exists (select from unnest(leaves) as l where starts_with(l || '.', below || '.'))) as form
              from jsonb_path_query(value, '$[*] ? (@.type() == "object")') with ordinality as i (item, place)) r);
end $$;

-- True if two values differ in more than their spelling, and in more than the keys that only one of them has.
create or replace function rowbell.track_differ_loosely(a jsonb, b jsonb) returns boolean
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
begin
  if jsonb_typeof(a) = 'object' and jsonb_typeof(b) = 'object' then
    return exists (select from jsonb_each(a) m where b ? m.key and rowbell.track_differ_loosely(m.value, b -> m.key));
  elsif jsonb_typeof(a) = 'array' and jsonb_typeof(b) = 'array' then
    return jsonb_array_length(a) <> jsonb_array_length(b) or exists (
      select from rows from (jsonb_array_elements(a), jsonb_array_elements(b)) as i (of_a, of_b)
       where rowbell.track_differ_loosely(i.of_a, i.of_b));
  end if;
  return a <> b and a #>> '{}' is distinct from b #>> '{}';
end $$;

-- Compares a copy with the `present` object, which is NULL if all of the copy is to be sent.
--   cause    why the root was read: `change` if it is known to have changed, `walk` if it may have, or else NULL.
--            Without one, a difference in a redefined member is taken for the work of its new definition.
--   object   what may be sent of the copy. A member with a leaf that the type no longer has is left out.
--   sources  whose rights the event has
--   changed  the members that differ, or NULL if there are none
create or replace function rowbell.track_compare(
  plan rowbell.object_plan, copy rowbell.tracked_copies, present jsonb, cause text default null,
  out object jsonb, out sources jsonb, out changed text[])
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  former    rowbell.tracked_shapes;
  common    text[];
  redefined text[];
begin
  object := copy.object;
  sources := plan.sources;
  if copy.shape = rowbell.track_shape(plan) then
    select array_agg(m order by m collate "C") into changed from jsonb_object_keys(object || present) as m
     where object -> m is distinct from present -> m;
    if changed is not null and (plan.declared).settings @? '$.joined[*] ? (@.through == true)' then
      select array_agg(m order by m collate "C") into changed
        from unnest(changed) as m cross join concat('$.', to_jsonb(m)) as path
       where not (object ? m and present ? m)
          or rowbell.track_form(object -> m, path, (plan.declared).settings, 1, null)
             is distinct from rowbell.track_form(present -> m, path, (plan.declared).settings, 1, null);
    end if;
  elsif object is not null then
    former := rowbell.track_shape_stored(copy.subscription_id, copy.shape);
    common := array(select l.key from jsonb_each(former.outline -> 'leaves') l
                     where plan.outline -> 'leaves' -> l.key = l.value);
    redefined := case when cause is not null then rowbell.track_redefined(plan, former.outline) end;
    select coalesce(jsonb_object_agg(m.name, object -> m.name) filter (where m.is_kept and object ? m.name), '{}'),
           array_agg(m.name order by m.name collate "C") filter (where case
             when present is null or object -> m.name is not distinct from present -> m.name then false
             when m.is_compared and rowbell.track_form(object -> m.name, path, (plan.declared).settings, 1, common)
                  is distinct from rowbell.track_form(present -> m.name, path, (plan.declared).settings, 1, common)
               then true
             when m.name = any (redefined)
               then cause = 'change' and (plan.declared).source -> 'compute' ? m.name or rowbell.track_differ_loosely(
                      rowbell.track_form(object -> m.name, path, (plan.declared).settings, 1, null),
                      rowbell.track_form(present -> m.name, path, (plan.declared).settings, 1, null)) end)
      into object, changed
      from (select l.value ->> 0 as name, bool_and(l.key = any (common)) as is_kept,
                   bool_or(l.key = any (common)) as is_compared
              from jsonb_each(former.outline -> 'leaves') l group by 1) m
     cross join concat('$.', to_jsonb(m.name)) as path;
    sources := rowbell.track_sources(plan, former, array(
      select m from jsonb_object_keys(object) as m where present is null or m = any (changed)));
  end if;
end $$;
