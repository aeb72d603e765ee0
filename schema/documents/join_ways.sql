-- Reads the paths of the option `join`, and finds how each step links two tables: by a foreign key, by a join table, or
-- by the column that the step names.

-- Returns the parts of a path such as actors.name, in order: its steps, and last its column, which has only `name`.
-- A step is [FIELD=]TABLE, and then perhaps (outward) or [inward] to choose its link. A polymorphic link is
-- COLUMN:TYPE_COLUMN=TYPE, where the type * means any. The column * has no name. An invalid path has no rows.
create or replace function rowbell.join_path(path text)
returns table (field text, name text, outward text, inward text, type_column text, type text, is_column boolean)
language plpgsql immutable set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  word constant text := '("(?:[^"]|"")+"|[^][().=",*[:space:]]+)';
  link constant text := format('%1$s(?::%1$s=(?:%1$s|(\*)))?', word);
  step constant text := format('(?:%1$s=)?%1$s(?:\(%2$s\)|\[%2$s\])?', word, link);
begin
  if path !~ format('^(?:%s\.){1,5}(?:%s|\*)$', step, word) then
    return;
  end if;
  return query
  select coalesce(u.words[1], u.words[2]), u.words[2], u.words[3], u.words[7], coalesce(u.words[4], u.words[8]),
         coalesce(u.words[5], u.words[6], u.words[9], u.words[10]), m.i = count(*) over ()
    from regexp_matches(path, step || '|\*$', 'g') with ordinality as m (words, i)
   cross join lateral (
     select array(select case when starts_with(w, '"') then replace(substr(w, 2, length(w) - 2), '""', '"') else w end
                    from unnest(m.words) as w) as words) as u
   order by m.i;
end $$;

-- True if a unique index allows only one row for the values of these columns.
create or replace function rowbell.columns_are_unique(relation oid, columns text[]) returns boolean
language sql stable
return exists (
  select from pg_index x
   where x.indrelid = relation and x.indisunique and x.indisvalid and x.indpred is null
     and (x.indkey::int2[])[0:x.indnkeyatts - 1]
         <@ array(select a.attnum from pg_attribute a where a.attrelid = relation and a.attname = any (columns)));

-- Returns the foreign keys from a table and to it.
--   outward  this table refers to the other table
--   many     several rows of the other table can match
create or replace function rowbell.join_links(relation oid)
returns table (other oid, outward boolean, ours text[], theirs text[], many boolean)
language sql stable
begin atomic
  select distinct d.other, d.outward, named.ours, named.theirs,
         not d.outward and not rowbell.columns_are_unique(d.other, named.theirs)
    from pg_constraint c
   cross join lateral (values (c.conrelid, c.confrelid, true, c.conkey, c.confkey),
                              (c.confrelid, c.conrelid, false, c.confkey, c.conkey))
      as d (own, other, outward, ours, theirs)
   cross join lateral (
     select array(select a.attname::text from unnest(d.ours) with ordinality as k (number, i)
                    join pg_attribute a on a.attrelid = relation and a.attnum = k.number order by k.i),
            array(select a.attname::text from unnest(d.theirs) with ordinality as k (number, i)
                    join pg_attribute a on a.attrelid = d.other and a.attnum = k.number order by k.i))
      as named (ours, theirs)
   where c.contype = 'f' and c.conparentid = 0 and d.own = relation;
end;

-- Returns the ways from one table to another: the foreign keys between them, or else the join tables.
--   outward, inward  what the path's step has chosen (see join_path)
--   planned          as in published_planned
--   nodes            the way's nodes for the tree, still without id, parent, field and columns
--   choice           how a path names the way
create or replace function rowbell.join_ways(
  origin rowbell.published, goal rowbell.published, outward text, inward text, planned rowbell.published[])
returns table (nodes jsonb, choice text)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_variable
begin
  return query
  select jsonb_build_array(jsonb_strip_nulls(jsonb_build_object(
           'name', goal.name, 'ours', l.ours, 'theirs', l.theirs, 'many', l.many,
           'child', case when not l.outward then true end))),
         case when l.outward then format('%s(%s)', goal.name, l.ours[cardinality(l.ours)])
              else format('%s[%s]', goal.name, l.theirs[cardinality(l.theirs)]) end
    from rowbell.join_links(origin.relation) l
   where l.other = goal.relation
     and (coalesce(outward, inward) is null
          or case when l.outward then outward = any (l.ours) else inward = any (l.theirs) end);
  if found or outward is not null then
    return;
  end if;
  return query
  select jsonb_build_array(
           jsonb_build_object('name', t.name, 'ours', a.ours, 'theirs', a.theirs, 'many', true, 'through', true,
                              'child', true),
           jsonb_build_object('name', goal.name, 'ours', b.ours, 'theirs', b.theirs, 'many', false)),
         format('%s[%s]', goal.name, t.name)
    from rowbell.join_links(origin.relation) a
   cross join rowbell.join_links(a.other) b
    join pg_class c on c.oid = a.other
   -- With `offset 0`, the name is looked up once, not at each use.
   cross join lateral (select coalesce((select p.name from unnest(planned) p where p.relation = a.other),
                                       (rowbell.published_of(a.other)).name, c.relname) as name offset 0) t
   where not a.outward and b.outward and b.other = goal.relation and b.ours <> a.theirs
     and a.other not in (origin.relation, goal.relation)
     and t.name = coalesce(inward, t.name);
end $$;

-- Returns the column that tells which table a polymorphic reference means, if the table has one with a usual name:
-- container_type beside container_id in Rails and Laravel, content_type_id beside object_id in Django.
create or replace function rowbell.join_type_column(relation oid, link text) returns text
language sql stable
return (select min(c::text) from unnest(rowbell.table_columns(relation)) as c
         where c in (substring(link from '^(.+)_id$') || '_type', substring(link from '^(.+)Id$') || 'Type',
                     substring(link from '^(.*)object_(?:id|pk)$') || 'content_type_id'));

-- Returns the node, as in join_ways, for a step that names a column without a foreign key. That column refers to the
-- published key of the other table. If it cannot, `problem` says why. The other arguments are those of join_path.
create or replace function rowbell.join_by_column(
  origin rowbell.published, goal rowbell.published, outward text, inward text, type_column text, type text,
  out node jsonb, out problem text)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  referring constant rowbell.published := case when inward is null then origin else goal end;
  referred  constant rowbell.published := case when inward is null then goal else origin end;
  key       constant text[] := (rowbell.published_to_read(referred)).key;
  link      text[] := rowbell.columns_to_read(referring, array_remove(array[outward, inward, type_column], null));
  missing   constant text := (select min(c) from unnest(link) as c
                               where array_position(rowbell.table_columns(referring.relation), c::name) is null);
  unnamed   constant text := case when type is null then rowbell.join_type_column(referring.relation, link[1]) end;
  step      constant text := case when inward is null then '%s(%s:%s=%s)' else '%s[%s:%s=%s]' end;
begin
  problem := case
    when exists (select from pg_attribute a where a.attrelid = referring.relation and a.attname = missing::name
                                              and a.attgenerated = 'v') then
      rowbell.column_absence(referring.relation, missing)
    when missing is not null then
      format('table %1$s has no column %2$I: %3$s[COLUMN] names a column of %3$s or a join table, '
             'and %3$s(COLUMN) a column of %4$s', referring.name, missing, goal.name, origin.name)
    when cardinality(key) = 0 then
      format('table %s has no key that %I could refer to: '
             'add a primary key and run rowbell table set %1$s --unset key, '
             'or publish it with unique columns as its key', referred.name, link[1])
    when cardinality(key) > 1 then
      format('the key of table %s has several columns (%s), so %I alone cannot refer to it: add a foreign key',
             referred.name, array_to_string(key, ', '), link[1])
    when unnamed is not null then
      format('table %s also has the column %I, so %I may refer to other tables, and a document would get their rows: '
             'write %s with the value that means %s, or %s if every value does',
             referring.name, unnamed, link[1], format(step, goal.name, link[1], unnamed, 'VALUE'), referred.name,
             format(step, goal.name, link[1], unnamed, '*')) end;
  if type = '*' then
    link := link[:1];
    type := null;
  end if;
  node := jsonb_strip_nulls(jsonb_build_object('name', goal.name, 'type', type)) || case
    when inward is null then jsonb_build_object('ours', link, 'theirs', key, 'many', false)
    else jsonb_build_object('ours', key, 'theirs', link, 'child', true,
                            'many', not rowbell.columns_are_unique(goal.relation, link)) end;
end $$;
