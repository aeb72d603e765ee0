-- Turns the option `join` of an index or an object type into the tree of join_read.sql. The tree is stored, so a later
-- foreign key changes no document.

-- Returns why a text is no path, or NULL if it is one. Only that of a tracked type may end with *.
create or replace function rowbell.join_path_problem(path text, is_tracked boolean default false) returns text
language sql stable
return case when case when length(path) > 1000 then true else not exists (select from rowbell.join_path(path)) end
            then format('join %L is not a path of one to five tables and then a column: for example actors.name, '
                        'studios.countries.name or dubbed=languages(dub_id).name. '
                        'Put a name with other characters in double quotes', left(path, 200))
            when right(path, 2) = '.*' and not is_tracked
              then format('join %L has whole rows, which only a type with `track` can follow: name the columns', path)
       end;

-- Returns the publication of this name. `planned` has those that a plan is about to store, which come first.
create or replace function rowbell.published_planned(table_name text, planned rowbell.published[])
returns rowbell.published
language sql stable
return coalesce((select p from unnest(planned) p where p.name = table_name limit 1),
                rowbell.published_named(table_name));

-- Returns what a plan adds to the error that no table has this name. Otherwise NULL.
create or replace function rowbell.unpublished_advice(table_name text) returns text
language sql stable
return case when rowbell.is_rehearsal() then coalesce(
  (select format(': that table has the name %s', min(p.name)) from rowbell.published p
    where table_name in (p.relation_name, p.relation_schema || '.' || p.relation_name) and p.name <> table_name
   having count(*) > 0),
  ': correct the name, or list the table under `tables`') end;

-- Builds the tree for some paths. Raises an error for a step that names no table, or not exactly one way to it.
create or replace function rowbell.join_tree(
  called text, root rowbell.published, paths text[], planned rowbell.published[])
returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  most_nodes constant int := 20;
  tree       jsonb := jsonb_build_array(jsonb_build_object('id', 1, 'name', root.name));
  path       text;
  is_scope   boolean;
  place      text;
  step       record;
  origin     rowbell.published;
  goal       rowbell.published;
  parent_id  int;
  ways       record;
  nodes      jsonb;
  problem    text;
  node       jsonb;
  known      jsonb;
begin
  foreach path in array paths loop
    is_scope := starts_with(path, '$scope=');   -- the key `scope` of a type (object_settings)
    place := case when is_scope then 'scope ' || substr(path, length('$scope=') + 1) else 'join ' || path end;
    origin := root;
    parent_id := 1;
    for step in select * from rowbell.join_path(path) loop
      if step.is_column then
        if step.name is null then
          tree := jsonb_set(tree, array[(parent_id - 1)::text, 'whole'], 'true');
        elsif not tree -> (parent_id - 1) -> 'columns' ? step.name then
          tree := jsonb_insert(tree, array[(parent_id - 1)::text, 'columns', '-1'], to_jsonb(step.name), true);
        end if;
        exit;
      end if;
      goal := rowbell.published_planned(step.name, planned);
      select count(*) as count, min(w.nodes::text)::jsonb as nodes, string_agg(distinct w.choice, ' or ') as choices
        into ways
        from rowbell.join_ways(origin, goal, step.outward, step.inward, planned) w where step.type is null;
      nodes := ways.nodes;
      if nodes is null and coalesce(step.outward, step.inward) is not null then
        select jsonb_build_array(c.node), c.problem into nodes, problem
          from rowbell.join_by_column(origin, goal, step.outward, step.inward, step.type_column, step.type) c;
      end if;
      perform rowbell.refuse('rowbell.' || called, place || ': ' || case
        when goal.relation is null then
          concat('no table is published as ', step.name, rowbell.unpublished_advice(step.name))
        when problem is not null then problem
        when nodes is null and is_scope then
          format('no foreign key connects %1$s and %2$s: write %2$s(COLUMN) if a column of %1$s refers to %2$s. '
                 'A type with `track` can also name the tables between them', origin.name, goal.name)
        when nodes is null then
          format('no foreign key or join table connects %1$s and %2$s: write %2$s[COLUMN] if a column of %2$s refers '
                 'to %1$s, or %2$s(COLUMN) if a column of %1$s refers to %2$s', origin.name, goal.name)
        when ways.count > 1 then
          format('there are %s ways from %s to %s: write %s, or name each table on the way',
                 ways.count, origin.name, goal.name, ways.choices)
        when octet_length(step.field) > 63 or starts_with(step.field, 'rowbell_') then
          'a field has at most 63 bytes, and does not begin with rowbell_' end);
      for node in select n || jsonb_build_object('field', step.field) from jsonb_array_elements(nodes) as n loop
        select n into known from jsonb_array_elements(tree) as n
         where n @> jsonb_build_object('parent', parent_id, 'field', step.field);
        if known is null then
          known := node || jsonb_build_object(
            'id', jsonb_array_length(tree) + 1, 'parent', parent_id, 'columns', '[]'::jsonb);
          tree := tree || known;
        end if;
        perform rowbell.refuse('rowbell.' || called, place || ': ' || case
          when known - '{id,parent,columns,whole}'::text[] <> node then
            format('the field %s is taken by another join: name this one, as in other=%s', step.field, step.name)
          when jsonb_array_length(tree) > most_nodes + 1 then
            format('a document has at most %s joins', most_nodes) end);
        parent_id := (known -> 'id')::int;
      end loop;
      origin := goal;
    end loop;
  end loop;
  return tree;
end $$;

-- Returns the statement for each PostgreSQL index that a link lacks. Both ends of a link need one: documents are read
-- in one direction, and parents are found in the other.
create or replace function rowbell.join_missing_indexes(root rowbell.published, settings jsonb)
returns table (relation oid, node int, is_read boolean, statement text)
language sql stable
begin atomic
  select (j.source).relation, n.id, j.node = n.id,
         format('create index on %s (%s)', (j.source).relation, rowbell.join_list_sql('{name}', l.columns))
    from rowbell.join_sources(root, settings) j join rowbell.join_nodes(settings) n on j.node in (n.id, n.parent)
   cross join rowbell.columns_to_read(j.source, case j.node when n.id then n.theirs else n.ours end) as l (columns)
   where (j.source).relation is not null and rowbell.link_index(j.source, l.columns) is null;
end;

-- Warns of them.
create or replace function rowbell.join_warn(called text, root rowbell.published, settings jsonb) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  remedy text;
begin
  for remedy in select distinct m.statement from rowbell.join_missing_indexes(root, settings) m loop
    raise warning 'rowbell.%: a join reads a whole table for each change: %', called, remedy;
  end loop;
end $$;
